<?php
// Takes turns at a Symfony lock until the key `stop` exists, and prints the number of its turns.
// The arguments are a port and a file that all competing processes share.
require 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

[, $port, $witnessPath] = $argv;
$redis = new Redis();
$redis->connect('127.0.0.1', (int) $port);
$locks = new LockFactory(new RedisStore($redis));

// All processes hold this read lock from their start to their end.
$catalog = $locks->createLock('catalog');
$catalog->acquireRead() or throw new Exception('readers do not share a lock');

// The kernel's lock on this file shows a second holder, whatever the gateway answers.
$witness = fopen($witnessPath, 'c');
$invoice = $locks->createLock('invoice');
$turns = 0;
while (!$redis->exists('stop')) {
    usleep(random_int(1_000, 20_000));
    if (!$invoice->acquire()) {
        continue;
    }
    flock($witness, LOCK_EX | LOCK_NB) or throw new Exception('the lock is held twice');
    $redis->set('rounds:symfony', (int) $redis->get('rounds:symfony') + 1);
    flock($witness, LOCK_UN);
    $invoice->release();
    $turns++;
}

$catalog->isAcquired() or throw new Exception('the read lock is lost');
if ($locks->createLock('catalog')->acquire()) {
    throw new Exception('a writer got the lock beside a reader');
}
$catalog->release();
echo $turns;
