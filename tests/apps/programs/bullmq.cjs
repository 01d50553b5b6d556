// BullMQ: jobs, delays, retries, priorities, flows and schedulers; and redlock. Arguments: the port, and `node`
// or `cluster`.
const assert = require('node:assert');
const { FlowProducer, Queue, QueueEvents, Worker } = require('bullmq');
const { Cluster, Redis } = require('ioredis');
const Redlock = require('redlock');

const [port, kind] = process.argv.slice(2);
const address = { host: '127.0.0.1', port: Number(port) };
const redisOptions = { maxRetriesPerRequest: null };
const connection = kind === 'cluster' ? new Cluster([address], { redisOptions }) : new Redis({ ...address, ...redisOptions });
const shared = { connection, prefix: '{queues}' };
const TIMEOUT_MS = 60000;

async function work(job) {
  if (job.name === 'parent') {
    return Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value, 0);
  }
  if (job.name === 'second time' && job.attemptsMade < 1) throw new Error('the first time');
  return job.data.n * 2;
}

async function queues() {
  const queue = new Queue('numbers', shared);
  const events = new QueueEvents('numbers', shared);
  await events.waitUntilReady();
  const worker = new Worker('numbers', work, { ...shared, concurrency: 4 });
  const done = (job) => job.waitUntilFinished(events, TIMEOUT_MS);
  assert.equal(await done(await queue.add('double', { n: 21 })), 42);
  assert.equal(await done(await queue.add('double', { n: 1 }, { delay: 200 })), 2);
  assert.equal(await done(await queue.add('second time', { n: 5 }, { attempts: 3, backoff: 50 })), 10);
  assert.equal(await done(await queue.add('double', { n: 3 }, { priority: 2 })), 6);
  const flows = new FlowProducer(shared);
  const children = [1, 2, 3].map((n) => ({ name: 'double', queueName: 'numbers', data: { n } }));
  const flow = await flows.add({ name: 'parent', queueName: 'numbers', children });
  assert.equal(await done(flow.job), 12);
  const often = await queue.upsertJobScheduler('often', { every: 100 }, { name: 'double', data: { n: 1 } });
  assert.equal(await done(often), 2);
  assert.equal((await queue.getJobSchedulers()).length, 1);
  await queue.removeJobScheduler('often');
  await worker.close();
  await events.close();
  await queue.obliterate({ force: true });
  await queue.close();
  await flows.close();
}

async function locks() {
  const patient = new Redlock([connection], { retryCount: 100, retryDelay: 20 });
  const hasty = new Redlock([connection], { retryCount: 0 });
  const first = await patient.lock('resource', 10000);
  await assert.rejects(hasty.lock('resource', 10000), Redlock.LockError);
  const second = patient.lock('resource', 10000);
  await first.extend(5000);
  await first.unlock();
  await (await second).unlock();
}

queues().then(locks).then(() => process.exit(0), (error) => { console.error(error); process.exit(1); });
