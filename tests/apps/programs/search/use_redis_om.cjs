// Saves entities and finds them, in the same rounds as rounds.py.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { createRequire } = require("node:module");
const { setTimeout } = require("node:timers/promises");

async function round(albums, number) {
  await albums.save(`a${number}`, { title: "Singing birds", year: number, genres: ["folk", `lot-${number}`] });
  assert.equal(await albums.search().where("title").matches("bird").count(), number + 1);
  const half = number >> 1;
  assert.equal((await albums.search().where("genres").contains(`lot-${half}`).first()).year, half);
  const found = await albums.search().where("year").not.lt(1).sortDescending("year").all();
  assert.deepEqual(found.map((album) => album.year), Array.from({ length: number }, (_, at) => number - at));
}

async function main() {
  const snippet = new main.constructor("require", `${readFileSync("snippet")}return { client, albums };`);
  // The snippet must get redis-om's version of node-redis, and not that of the other programs.
  const { client, albums } = await snippet(createRequire(require.resolve("redis-om")));
  const disconnections = new Set();
  client.on("error", (error) => disconnections.add(error));
  process.stdin.on("end", () => process.exit(0)).resume();
  for (let number = 0; ; await setTimeout(50)) {
    try {
      await round(albums, number);
      console.log(number++);
    } catch (error) {
      if (!disconnections.has(error) && !/NOREPLICAS|It may have been applied/.test(error.message)) throw error;
    }
  }
}

main();
