<?php
// Usage: laravel_queue.php HOST PORT QUEUE. Reads one action per line, and prints one line for each:
//   push NAME, later NAME, bulk NAME: "queued", or the message of the exception
//   cache NAME: "cached", once the cache has the name as a key and its value
//   cached NAME: the value in the cache
//   flush: flushes the cache, which is in database 1 by default
//   work: the names of the jobs that have run until the queue was empty

require 'Illuminate/autoload.php';

use Illuminate\Cache\RedisStore;
use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;

class Record
{
    public static $names = [];

    public function fire($job, $name)
    {
        self::$names[] = $name;
        $job->delete();
    }
}

[, $host, $port, $name] = $argv;
$app = new Container();
$redis = new RedisManager($app, 'phpredis', [
    'default' => ['host' => $host, 'port' => $port, 'database' => 0],
    'cache' => ['host' => $host, 'port' => $port, 'database' => 1],
]);
$queue = new RedisQueue($redis, $name);
$queue->setContainer($app);
$cache = new RedisStore($redis, '', 'cache');

while ($line = fgets(STDIN)) {
    [$action, $job] = array_pad(explode(' ', trim($line)), 2, null);
    try {
        if ($action === 'work') {
            while ($popped = $queue->pop()) {
                $popped->fire();
            }
            echo implode(' ', Record::$names), "\n";
        } elseif ($action === 'flush') {
            $cache->flush();
            echo "flushed\n";
        } elseif ($action === 'cache') {
            echo $cache->put($job, $job, 3600) ? "cached\n" : "failed\n";
        } elseif ($action === 'cached') {
            echo $cache->get($job), "\n";
        } elseif ($action === 'bulk') {
            $queue->bulk(['Record'], $job);
            echo "queued\n";
        } else {
            $action === 'push' ? $queue->push('Record', $job) : $queue->later(0, 'Record', $job);
            echo "queued\n";
        }
    } catch (RedisException $error) {
        echo $error->getMessage(), "\n";
    }
}
