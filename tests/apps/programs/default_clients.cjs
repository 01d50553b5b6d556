// Uses node-redis and ioredis with default settings while the test moves slots and fails a primary over.
// Arguments: a node's port, and a key that stays on that node. Each line of the standard input names a key; the
// program then writes and reads that key with every client and answers with a line. If "retry" follows the key,
// failed commands are repeated.
const assert = require("node:assert");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Cluster } = require("ioredis");
const { createCluster } = require("redis");

async function until(condition) {
  for (const end = Date.now() + 60_000; !(await condition()); await sleep(10)) {
    assert(Date.now() < end, `timed out: ${condition}`);
  }
}

// After a MOVED, ioredis keeps asking the slot's former replica until it has reloaded its slot map.
function unlessRedirected(error) {
  assert.match(error.message, /^Too many Cluster redirections/);
}

async function nodeRedis(port, channel, received) {
  const connect = options => createCluster({ rootNodes: [{ url: `redis://127.0.0.1:${port}` }], ...options }).connect();
  const [client, reader, blocked] = await Promise.all([connect(), connect({ useReplicas: true }), connect()]);
  // Both libraries subscribe on a random node, and may move to another one, with a gap, if that node is demoted.
  do {
    await client.unsubscribe(channel);
    await client.subscribe(channel, message => received.plain.push(message));
  } while (!client.pubSubNode.address.endsWith(`:${port}`));
  await client.sSubscribe(channel, message => received.sharded.push(message));
  return { client, reader, pop: async key => (await blocked.blPop(key, 0)).element };
}

async function ioredis(port, channel, received) {
  const connect = options => new Cluster([{ host: "127.0.0.1", port }], options);
  let plain;
  do {
    plain?.disconnect();
    plain = connect().on("message", (_, message) => received.plain.push(message));
    await plain.subscribe(channel);
  } while (plain.subscriber.getInstance().options.port !== port);
  const sharded = connect({ shardedSubscribers: true });
  await sharded.on("smessage", (_, message) => received.sharded.push(message)).ssubscribe(channel);
  return { client: connect(), reader: connect({ scaleReads: "slave" }), pop: async key => (await connect().blpop(key, 0))[1] };
}

async function main(port, stable) {
  const libraries = await Promise.all([nodeRedis, ioredis].map(async open => {
    const received = { plain: [], sharded: [] };
    const library = await open(port, stable, received);
    return { ...library, name: open.name, received, popped: library.pop(`{${stable}}jobs`) };
  }));
  console.log("ready");
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [key, retry] = line.split(" ");
    for (const { name, client, reader } of libraries) {
      const value = `${name} ${Math.random()}`;
      await until(() => client.set(key, value).catch(retry ? console.error : assert.ifError));
      await until(async () => (await reader.get(key).catch(retry ? console.error : unlessRedirected)) === value);
    }
    console.log("done");
  }
  // The test has published the numbers from 0 and then "end" on both channels, and pushed the jobs.
  for (const { name, received, popped } of libraries) {
    assert.strictEqual(await popped, "job", name);
    for (const [kind, messages] of Object.entries(received)) {
      await until(() => messages.at(-1) === "end");
      const gap = messages.findIndex((message, number) => message !== `${number}`);
      assert.strictEqual(messages[gap], "end", `${name} lacks the ${kind} message ${gap}: ${messages[gap]}`);
    }
  }
  process.exit(0);
}

main(Number(process.argv[2]), process.argv[3]).catch(error => {
  console.error(error);
  process.exit(1);
});
