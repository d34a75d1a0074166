<?php
// A sender or a worker of Laravel's queue. job-program.ts describes the input and the output.
require 'Illuminate/Container/autoload.php';
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Container\Container;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Redis\RedisManager;

[, $role, $url] = $argv;
$address = parse_url($url);
$login = isset($address['user']) ? ['password' => [$address['user'], $address['pass']]] : [];
$container = new Container();
$container['redis'] = new RedisManager($container, 'phpredis', ['default' => ['scheme' => 'tcp', 'read_timeout' => 20] + $login + $address]);
$queues = new Manager($container);
$queues->addConnection(['driver' => 'redis', 'queue' => 'default', 'retry_after' => 90, 'block_for' => 5]);
$queue = $queues->getConnection();

while ($role === 'worker') {
    if ($job = $queue->pop()) {
        $job->delete();
        echo '.';
    }
}

// Node.js passes a socket as standard input, on which a read of PHP would give up after 60 idle seconds.
stream_set_timeout(STDIN, -1);
while ($line = fgets(STDIN)) {
    $endTime = microtime(true) + (float) $line;
    $count = 0;
    do {
        $queue->push('Report', str_repeat('x', 160));
        $count += 1;
    } while (microtime(true) < $endTime);
    echo "= $count\n";
}
