<?php
// One request to a page with a session, a lock and a rate limit. The argument is the port that keeps them.
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Cache\{RateLimiter, RedisStore, Repository};
use Illuminate\Redis\RedisManager;

$port = (int) $argv[1];
session_id('visitor');
session_start(['save_handler' => 'redis', 'save_path' => "tcp://127.0.0.1:$port"]);
$_SESSION['pages'][] = 'home';

$servers = ['default' => ['host' => '127.0.0.1', 'port' => $port]];
$cache = new Repository(new RedisStore(new RedisManager(null, 'phpredis', $servers)));
$lock = $cache->lock('report', 60)->get(fn () => $cache->lock('report', 60)->get() ? 'held twice' : 'locked');
$page = (new RateLimiter($cache))->attempt('pages', 2, fn () => 'served') ?: 'limited';

echo count($_SESSION['pages']), " $lock $page\n";
