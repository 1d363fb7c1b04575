<?php
// A Laravel application for stampede.py, configured by config/cache.php in the current folder.
require 'Illuminate/autoload.php';

use Illuminate\Cache\CacheServiceProvider;
use Illuminate\Foundation\Application;
use Illuminate\Foundation\Bootstrap\LoadConfiguration;
use Illuminate\Support\Facades\Cache;

// Logs a query, and waits until the test unlocks the database.
function query()
{
    $database = fopen('database', 'a');
    fwrite($database, 'q');
    flock($database, LOCK_SH);
    fclose($database);
    return 'page';
}

$app = new Application(getcwd());
$app->bootstrapWith([LoadConfiguration::class]);
$app->register(CacheServiceProvider::class);
Cache::setFacadeApplication($app);

while ($line = fgets(STDIN)) {
    [$verb, $key] = explode(' ', trim($line));
    if ($verb == 'delete') {
        Cache::forget($key);
    }
    echo $verb == 'fetch' ? Cache::remember($key, 3600, fn () => query()) : 'done', "\n";
    Cache::forgetDriver(); // each page has a new client
}
