// Copies the manual into the folder that the generator reads, with its links changed to the site's paths.
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import Slugger from 'github-slugger';
import { FILES, ROOT, isInManual, originalOf, pageOf, read, sourceOf } from './pages.js';

/** @typedef {import('./pages.js').Language} Language */

const STAGE = join(ROOT, 'site/staged');
const FENCED = /(^ *```[^]*?^ *```$)/m;
const CODE_OR_TARGET = /`[^`]*`|(?<=\]\()([^):\s]+)(?=\))/g;
const UNTRANSLATED = '> 本页尚未翻译，以下为英文原文。';

/** @type {Set<string>} The files and folders outside the manual that some page links to. */
const linked = new Set();

/**
 * @param {string} page
 * @returns {string} Its path, whose folder exists.
 */
function place(page) {
  const path = join(STAGE, page);
  mkdirSync(dirname(path), { recursive: true });
  return path;
}

/** @param {string} file */
function anchors(file) {
  const slugger = new Slugger();
  const prose = read(file).split(FENCED).filter((_, index) => index % 2 === 0).join('');
  return [...prose.matchAll(/^#+ (.*)/gm)].map(([, title]) => slugger.slug(title));
}

/**
 * What a link in the file `from` becomes. A translation has the headings of its original, in the same order.
 * @param {string} target
 * @param {string} from
 * @param {Language} language
 */
function siteLink(target, from, language) {
  const [path, anchor] = target.split('#');
  const file = path ? posix.join(posix.dirname(from), path).replace(/\/$/, '') : from;
  if (/\.(png|svg)$/.test(file)) {
    copyFileSync(join(ROOT, file), place(`pictures/${file}`));
    return `/pictures/${file}`;
  }
  const original = originalOf(file);
  if (!isInManual(original)) linked.add(original);
  const changesLanguage = file !== from && original === originalOf(from);
  const wanted = changesLanguage ? (file === original ? 'en' : 'zh') : language;
  const shown = sourceOf(original, wanted);
  const there = anchor && shown !== file ? anchors(shown)[anchors(file).indexOf(anchor)] : anchor;
  return `/${pageOf(original, wanted)}${there ? `#${there}` : ''}`;
}

/**
 * A file's Markdown without its comments, which are for tests and tools.
 * @param {string} file
 * @param {Language} language
 */
function markdown(file, language) {
  const parts = read(file).replace(/^<!--[^]*?-->\n?/gm, '').split(FENCED);
  const relink = (/** @type {string} */ prose) =>
    prose.replace(CODE_OR_TARGET, (all, target) => (target ? siteLink(target, file, language) : all));
  return parts.map((part, index) => (index % 2 === 0 ? relink(part) : part)).join('');
}

/**
 * A page that shows a file or an example's folder. Of any other folder it names the files.
 * @param {string} path
 */
function listing(path) {
  const files = FILES.filter((file) => file === path || file.startsWith(`${path}/`));
  if (files.length === 0) throw new Error(`a page links to ${path}, which does not exist`);
  if (files[0] !== path && !path.startsWith('examples/')) {
    return `# ${path}\n\n${files.map((file) => `- \`${file}\`\n`).join('')}`;
  }
  const blocks = files.map((file) => {
    const heading = file === path ? '' : `## ${file.slice(path.length + 1)}\n\n`;
    const language = /\.(yaml|java|go|py|xml|json|sh|toml)$/.exec(file)?.[1] ?? 'text';
    return `${heading}\`\`\`\`${language}\n${read(file).trimEnd()}\n\`\`\`\`\n`;
  });
  return `# ${path}\n\n${blocks.join('\n')}`;
}

rmSync(STAGE, { recursive: true, force: true });
for (const original of FILES.filter((file) => isInManual(file) && file === originalOf(file))) {
  writeFileSync(place(pageOf(original, 'en')), markdown(original, 'en'));
  const source = sourceOf(original, 'zh');
  const text = markdown(source, 'zh');
  writeFileSync(place(pageOf(original, 'zh')), source === original ? text.replace('\n', `\n\n${UNTRANSLATED}\n`) : text);
}
// A set's iterator also visits what these pages add to it.
for (const path of linked) {
  const isSearched = path.startsWith('CHANGELOG');
  for (const language of /** @type {Language[]} */ (['en', 'zh'])) {
    const text = path.endsWith('.md') ? markdown(path, language) : listing(path);
    writeFileSync(place(pageOf(path, language)), `---\nsearch: ${isSearched}\n---\n${text}`);
  }
}
