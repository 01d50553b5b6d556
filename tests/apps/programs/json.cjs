// Runs every JSON command of node-redis. Arguments: a port, and "cluster" if it needs a cluster client.
const assert = require("node:assert");
const { createClient, createCluster } = require("redis");

const url = `redis://127.0.0.1:${process.argv[2]}`;
const isCluster = process.argv[3] === "cluster";

// Returns each call's method, arguments and result.
function calls(a, b) {
  const document = { n: 1, s: "é", t: true, l: [1], o: { x: null } };
  return [
    ["set", [a, "$", document], "OK"],
    ["set", [a, "$.n", 2, { condition: "NX" }], null],
    ["get", [a], document],
    ["get", [a, { path: ["$.n", "$..x"] }], { "$.n": [1], "$..x": [null] }],
    ["type", [a, { path: "$.n" }], ["integer"]],
    ["numIncrBy", [a, "$.n", 2], [3]],
    ["numMultBy", [a, "$.n", 1.5], [4.5]],
    ["strAppend", [a, "x", { path: "$.s" }], [3]],
    ["strLen", [a, { path: ".s" }], 3],
    ["toggle", [a, "$.t"], [0]],
    ["arrAppend", [a, "$.l", 2, "three"], [3]],
    ["arrInsert", [a, ".l", 0, 0], 4],
    ["arrIndex", [a, "$.l", "three"], [3]],
    ["arrPop", [a, { path: "$.l" }], ["three"]],
    ["arrTrim", [a, "$.l", 1, 2], [2]],
    ["arrLen", [a, { path: "$.*" }], [null, null, null, 2, null]],
    ["merge", [a, "$.o", { x: null, y: 1 }], "OK"],
    ["objKeys", [a, { path: "$.o" }], [["y"]]],
    ["objLen", [a], 5],
    ["debugMemory", [b], 0],
    ["mSet", [[{ key: a, path: "$.n", value: 7 }, { key: b, path: "$", value: { n: 8 } }]], "OK"],
    ["mGet", [[b, a, "{a}none"], "$.n"], [[8], [7], null]],
    ["clear", [a, { path: "$.l" }], 1],
    ["forget", [b], 1],
    ["del", [a], 1],
  ];
}

async function main() {
  for (const options of [{}, { RESP: 2 }, { RESP: 3 }]) {
    const client = isCluster ? createCluster({ rootNodes: [{ url }], ...options }) : createClient({ url, ...options });
    await client.connect();
    const inOneSlot = calls("{a}1", "{a}2");
    for (const [name, args, result] of isCluster ? inOneSlot : calls("a", "b")) {
      assert.deepStrictEqual([name, await client.json[name](...args)], [name, result]);
    }
    const transaction = client.multi();
    for (const [name, args] of inOneSlot) transaction.json[name](...args);
    assert.deepStrictEqual(await transaction.exec(), inOneSlot.map(call => call[2]));
    await client.close();
  }
}

main();
