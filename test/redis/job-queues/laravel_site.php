<?php
// A worker or a sender of Laravel's queue. site.ts describes the arguments and the output.
require 'Illuminate/Container/autoload.php';
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

class Report
{
    public function fire($job, string $id): void
    {
        usleep(100_000);
        if (str_starts_with($id, 'parent')) $job->getRedisQueue()->push('Report', str_replace('parent', 'child', $id));
        echo "ran $id\n";
        $job->delete();
    }
}

class PrintingHandler implements ExceptionHandler
{
    public function report(Throwable $error) { fwrite(STDERR, $error->getMessage() . "\n"); }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) { throw $error; }
    public function renderForConsole($output, Throwable $error) { throw $error; }
}

[, $role, $port] = $argv;
$container = new Container();
// A worker's commands wait for the end of an outage, so its timeout has to be longer.
$timeout = $role === 'work' ? 600 : 20;
// After a read error, phpredis 5 reconnects to database 0, whichever it had selected.
$server = ['host' => '127.0.0.1', 'port' => (int) $port, 'database' => 0, 'read_timeout' => $timeout];
if ($user = getenv('REDIS_USER')) $server['password'] = [$user, 'any'];
$container['redis'] = new RedisManager($container, 'phpredis', ['default' => $server]);
$queues = new Manager($container);
// A job that was reserved when an outage began runs again after `retry_after`.
$queues->addConnection(['driver' => 'redis', 'queue' => 'default', 'block_for' => 1, 'retry_after' => 20]);

if ($role === 'work') {
    $worker = new Worker($queues->getQueueManager(), new Dispatcher($container), new PrintingHandler(), fn () => false);
    exit($worker->daemon('default', 'default', new WorkerOptions(sleep: 0, maxTries: 3)));
}

$queue = $queues->getConnection();
// Node.js passes a socket as standard input, on which a read of PHP would give up after 60 idle seconds.
stream_set_timeout(STDIN, -1);
while ($line = fgets(STDIN)) {
    [$id, $delay] = sscanf($line, '%s %d');
    try {
        $delay > 0 ? $queue->later($delay, 'Report', $id) : $queue->push('Report', $id);
        // phpredis does not throw for a reply that begins with ERR, and Laravel ignores its result.
        $error = $queue->getConnection()->getLastError();
        $queue->getConnection()->clearLastError();
    } catch (RedisException $exception) {
        $error = $exception->getMessage();
    }
    echo $error === null ? "sent $id\n" : "failed $id $error\n";
}
