<?php
// A worker or a sender of Symfony Messenger. site.ts describes the arguments and the output.
// The role `crash` takes one message and exits without acknowledging it, and `drain` works until it has run COUNT messages.
require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';

use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};
use Symfony\Component\Messenger\Exception\TransportException;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker};

class Report
{
    public function __construct(public string $id) {}
}

[, $role, $port, $consumer, $count] = $argv + [3 => "worker-$argv[2]", 4 => INF];
$options = ['delete_after_ack' => true, 'consumer' => $consumer];
$login = getenv('REDIS_USER') ? getenv('REDIS_USER') . ':any@' : '';
$transport = new RedisTransport(Connection::fromDsn("redis://{$login}127.0.0.1:$port/messages", $options));

if ($role === 'send') {
    // Node.js passes a socket as standard input, on which a read of PHP would give up after 60 idle seconds.
    stream_set_timeout(STDIN, -1);
    while ($line = fgets(STDIN)) {
        [$id, $delay] = sscanf($line, '%s %d');
        try {
            $transport->send(new Envelope(new Report($id), [new DelayStamp(1000 * $delay)]));
            echo "sent $id\n";
        } catch (TransportException $error) {
            echo "failed $id {$error->getMessage()}\n";
        }
    }
} elseif ($role === 'crash') {
    foreach ($transport->get() as $envelope) echo "took {$envelope->getMessage()->id}\n";
} else {
    $handle = function (Report $report) use ($role, $transport, &$count, &$worker) {
        if ($role === 'work') usleep(100_000);
        if (str_starts_with($report->id, 'parent')) {
            $transport->send(new Envelope(new Report(str_replace('parent', 'child', $report->id))));
        }
        echo "ran $report->id\n";
        if (--$count <= 0) $worker->stop();
    };
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Report::class => [$handle]]))]);
    $worker = new Worker([$transport], $bus);
    $worker->run(['sleep' => 200_000]);
}
