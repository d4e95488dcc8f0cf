// The official Java client, through `rmq.e2e.ConsoleApplication`. `rmq-e2e` compiles it and sets CLASSPATH.

export class JavaApplication {
  #child;

  /** @param {import('./cluster.js').Cluster} cluster */
  constructor(cluster) {
    const options = ['-Xmx256m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', `-Duser.home=${cluster.dir}`];
    this.#child = cluster.spawn('java', [...options, 'rmq.e2e.ConsoleApplication', cluster.nameServer]);
  }

  /**
   * @param {'send' | 'begin' | 'push' | 'ordered' | 'pull' | 'accept' | 'received'} verb
   * @param {object} fields
   */
  async run(verb, fields) {
    this.#child.process.stdin.write(`${JSON.stringify({ verb, ...fields })}\n`);
    return (await this.#child.read()).result;
  }

  /**
   * @param {string} topic
   * @param {string | Buffer} body
   * @param {{tag?: string, key?: string, properties?: Record<string, string>}} fields
   * @returns {Promise<{uniqueId: string, offsetId: string}>}
   */
  send(topic, body, fields = {}) {
    return this.run('send', { topic, body: Buffer.from(body).toString('base64'), properties: {}, ...fields });
  }
}
