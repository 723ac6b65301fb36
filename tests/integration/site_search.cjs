// Runs the search worker of a built site as a browser does, and prints the pages of each query.
// Usage: node site_search.cjs WORKER INDEX QUERY...
const { readFileSync } = require("node:fs");
const { runInThisContext } = require("node:vm");

const [SETUP, QUERY] = [0, 2];
const [worker, index, ...queries] = process.argv.slice(2);

let listener;
globalThis.self = globalThis;
globalThis.addEventListener = (_, added) => (listener = added);
runInThisContext(readFileSync(worker, "utf8"));

function ask(type, data) {
  return new Promise((resolve) => {
    globalThis.postMessage = resolve;
    listener({ data: { type, data } });
  });
}

async function main() {
  await ask(SETUP, { ...JSON.parse(readFileSync(index, "utf8")), options: {} });
  const pages = {};
  for (const query of queries) {
    const { data } = await ask(QUERY, query);
    pages[query] = data.items.map(([best]) => best.location.replace(/\.html.*/, ".md"));
  }
  console.log(JSON.stringify(pages));
}

main();
