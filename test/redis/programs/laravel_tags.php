<?php
// Fills and flushes Laravel's tagged cache through two ports until the key `stop` exists.
// Prints the number of rounds.
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Cache\{RedisStore, Repository};
use Illuminate\Redis\RedisManager;

function cacheAt(string $port): Repository
{
    $servers = ['default' => ['host' => '127.0.0.1', 'port' => (int) $port]];
    return new Repository(new RedisStore(new RedisManager(null, 'phpredis', $servers), 'laravel'));
}

$one = cacheAt($argv[1]);
$two = cacheAt($argv[2]);
$redis = $one->connection();

for ($rounds = 0; !$redis->exists('stop'); $rounds++) {
    $one->tags('authors')->forever("entry$rounds", "author $rounds");
    $one->tags(['posts', 'drafts'])->put('entry', 'draft', 600);
    $two->tags(['posts', 'drafts'])->get('entry') === 'draft' or throw new Exception('the draft is lost');
    $two->tags('drafts')->flush();
    $one->tags(['posts', 'drafts'])->missing('entry') or throw new Exception('the draft is not flushed');
    $redis->incr('rounds:laravel');
}

for ($round = 0; $round < $rounds; $round++) {
    $two->tags('authors')->get("entry$round") === "author $round" or throw new Exception("author $round is lost");
}

// A flush deletes the keys in the tag's set, so a member that the set has lost leaves its key behind.
count($redis->keys('laravel:*:entry*')) === $rounds or throw new Exception('drafts are left behind');
$two->tags('authors')->flush();
$redis->keys('laravel:*:entry*') === [] or throw new Exception('authors are left behind');
echo $rounds;
