<?php
// The calls of Laravel's queue on a backlog. library-program.ts describes the input and the output.
require 'Illuminate/Container/autoload.php';
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Container\Container;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Redis\RedisManager;

ini_set('memory_limit', '1G');
[, $port, $database] = $argv;
$container = new Container();
$server = ['host' => '127.0.0.1', 'port' => (int) $port, 'database' => (int) $database, 'read_timeout' => 600];
$container['redis'] = new RedisManager($container, 'phpredis', ['default' => $server]);
$queues = new Manager($container);
$queues->addConnection(['driver' => 'redis', 'queue' => 'default', 'retry_after' => 3600]);
$queue = $queues->getConnection();
$redis = $queue->getConnection();

// A job is about as large as a serialized command with a model.
$dataOf = fn (int $number) => ['number' => $number, 'text' => str_repeat('x', 200)];

$calls = [
    'pile' => function (int $size) use ($queue, $dataOf) {
        for ($number = 0; $number < $size; $number += 1) {
            $number < $size / 2 ? $queue->push('Report', $dataOf($number)) : $queue->later(0, 'Report', $dataOf($number));
        }
    },
    'count' => fn () => [
        'waiting' => $redis->llen('queues:default'),
        'delayed' => $redis->zcard('queues:default:delayed'),
        'reserved' => $redis->zcard('queues:default:reserved'),
    ],
    'send' => fn (int $number) => $queue->push('Report', $dataOf($number)),
    'work' => function (int $count) use ($queue) {
        $numbers = [];
        while (count($numbers) < $count && $job = $queue->pop()) {
            $numbers[] = $number = $job->payload()['data']['number'];
            $number % 10 === 0 ? $job->release(86400) : $job->delete();
        }
        return $numbers;
    },
    'clear' => fn () => $queue->clear('default'),
];

// Node.js passes a socket as standard input, on which a read of PHP would give up after 60 idle seconds.
stream_set_timeout(STDIN, -1);
while ($line = fgets(STDIN)) {
    [$name, $number] = sscanf($line, '%s %d');
    try {
        $result = $calls[$name]($number);
        // phpredis does not throw for a reply that begins with ERR, and Laravel ignores its result.
        $error = $redis->getLastError();
    } catch (RedisException $exception) {
        $error = $exception->getMessage();
    }
    $redis->clearLastError();
    echo $error === null ? '= ' . json_encode($result) . "\n" : "! $error\n";
}
