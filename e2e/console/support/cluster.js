// A cluster of `rocketmq up` on free ports, with everything that a test starts beside it.
import { execFile } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Child } from './child.js';
import { LIMIT_MILLIS } from './wait.js';

export const BINARY = process.env.ROCKETMQ_BIN ?? join(import.meta.dirname, '../../../target/debug/rocketmq');
const NAME = 'shop';

/** @typedef {{address: string, pid: number, group?: string, role?: string}} Server */

/**
 * Runs the binary and returns its standard output.
 * @param {string[]} args
 */
export async function rocketmq(...args) {
  return (await promisify(execFile)(BINARY, args, { timeout: 2 * LIMIT_MILLIS })).stdout;
}

/**
 * A Topic, ConsumerGroup or User of the cluster.
 * @param {string} kind
 * @param {string} name
 */
export function object(kind, name, spec = {}) {
  return { kind, metadata: { name }, spec: { cluster: NAME, ...spec } };
}

export class Cluster {
  dir = mkdtempSync(join(tmpdir(), 'rmq-console-'));
  /** The address of the console that `up` started. */
  url = '';
  nameServer = '';
  proxy = '';
  /** @type {Server[]} */
  brokers = [];
  /** @type {Child[]} */
  #children = [];

  /** @param {{spec?: object, objects?: object[], flags?: string[]}} options */
  async start({ spec = {}, objects = [], flags = [] } = {}) {
    const small = { version: '0.1.0', nameServer: { replicas: 1 }, brokers: { groups: 1, replicasPerGroup: 0 } };
    const documents = [{ kind: 'RocketMQCluster', metadata: { name: NAME }, spec: { ...small, ...spec } }, ...objects];
    const args = ['up', '-', '--ports=free', `--data=${this.dir}`, '--output=json', ...flags];
    const up = this.spawn(BINARY, args, { ROCKETMQ_CONSOLE_REFRESH: '1' });
    const texts = documents.map((document) => JSON.stringify({ apiVersion: 'rocketmq.rs/v1alpha1', ...document }));
    up.process.stdin.end(texts.join('\n---\n'));
    const report = await up.read();
    if (up.log.includes('warning:')) throw new Error(up.log);
    this.url = report.console?.url;
    this.nameServer = report.nameServers[0].address;
    this.proxy = report.proxies[0]?.address;
    this.brokers = report.brokers;
    this.up = up;
  }

  /**
   * Starts a process that ends with the cluster.
   * @param {ConstructorParameters<typeof Child>} args
   */
  spawn(...args) {
    const child = new Child(...args);
    this.#children.unshift(child);
    return child;
  }

  /**
   * Starts a separate `rocketmq console`.
   * @param {string[]} flags
   */
  async console(...flags) {
    const args = ['console', '-n', this.nameServer, '--listen=127.0.0.1:0', '--ready-line', '--stop-with-stdin'];
    const child = this.spawn(BINARY, [...args, ...flags]);
    return { child, url: `http://${(await child.read()).address}` };
  }

  /** @param {string[]} args */
  admin(...args) {
    return rocketmq('admin', '-n', this.nameServer, '--timeout=60', ...args);
  }

  /** @param {string} path A path in the data directory. */
  read(path) {
    return readFile(join(this.dir, path), 'utf8');
  }

  async stop() {
    for (const child of this.#children) await child.stop();
    await rm(this.dir, { recursive: true, force: true });
  }
}
