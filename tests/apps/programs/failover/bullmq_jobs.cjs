// Does for BullMQ what jobs.py does. With the argument `worker`, it is the worker.
const fs = require("node:fs");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, QueueEvents, Worker } = require("bullmq");

const options = require(`${process.cwd()}/snippet.cjs`);

async function work({ data: { number } }) {
  await sleep(20);
  fs.appendFileSync("finished", `${number}\n`);
  return 2 * number;
}

async function produce() {
  const queue = new Queue("jobs", options).on("error", console.error);
  const events = new QueueEvents("jobs", options).on("error", console.error);
  let last;
  for await (const line of readline.createInterface({ input: process.stdin })) {
    if (line === "result") {
      console.log(await last.waitUntilFinished(events));
      continue;
    }
    for (const number of line.split(" ")) last = await queue.add("work", { number: Number(number) });
    console.log("submitted");
  }
}

if (process.argv[2] === "worker") new Worker("jobs", work, options).on("error", console.error);
else produce();
