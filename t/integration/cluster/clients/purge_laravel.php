<?php
// Laravel's cache for regions_frameworks.py, on the port in argv[1].
require 'Illuminate/autoload.php';

use Illuminate\Cache\CacheServiceProvider;
use Illuminate\Config\Repository;
use Illuminate\Foundation\Application;

$servers = [['host' => '127.0.0.1', 'port' => (int) $argv[1], 'weight' => 100]];
$app = new Application(getcwd());
$app->instance('config', new Repository(['cache' => [
    'default' => 'memcached',
    'stores' => ['memcached' => ['driver' => 'memcached', 'servers' => $servers]],
]]));
$app->register(CacheServiceProvider::class);

while ($line = fgets(STDIN)) {
    [$verb, $how, $value] = explode(' ', trim($line));
    $cache = $how == 'tags' ? $app['cache']->tags(['posts']) : $app['cache']->store();
    if ($verb == 'read') {
        echo $cache->remember($how, 3600, fn () => $value), "\n";
    } else {
        $how == 'forget' ? $cache->forget($how) : $cache->flush();
        echo "purged\n";
    }
    $app['cache']->forgetDriver(); // each page has a new client
}
