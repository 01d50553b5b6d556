// Exercises ioredis over TLS: a cluster client, and a subscriber that receives a message published on another
// node. Arguments: the port, the CA certificate, the client certificate and its key.
const assert = require('node:assert');
const { once } = require('node:events');
const { readFileSync } = require('node:fs');
const { Cluster, Redis } = require('ioredis');

const [port, ...files] = process.argv.slice(2);
const [ca, cert, key] = files.map((file) => readFileSync(file));
const address = { host: '127.0.0.1', port: Number(port) };
const tls = { ca, cert, key };

async function main() {
  const cluster = new Cluster([address], { redisOptions: { tls } });
  const numbers = Array.from({ length: 100 }, (_, number) => number);
  await Promise.all(numbers.map((number) => cluster.set(`js:${number}`, number)));
  const found = await Promise.all(numbers.map((number) => cluster.get(`js:${number}`)));
  assert.deepEqual(found.map(Number), numbers);
  assert.equal(cluster.nodes('master').length, 3);
  const listener = new Redis({ ...address, tls });
  await listener.subscribe('news');
  const received = once(listener, 'message');
  await cluster.nodes('master').at(-1).publish('news', 'hello');
  assert.deepEqual(await received, ['news', 'hello']);
  listener.disconnect();
  cluster.disconnect();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
