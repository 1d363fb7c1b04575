<?php
// A Laravel application for frameworks.py, configured by config/cache.php in the current folder.
require 'Illuminate/autoload.php';

use Illuminate\Cache\CacheServiceProvider;
use Illuminate\Foundation\Application;
use Illuminate\Foundation\Bootstrap\LoadConfiguration;

file_put_contents('config/app.php', '<?php return [];');
$app = new Application(getcwd());
$app->bootstrapWith([LoadConfiguration::class]);
$app->register(CacheServiceProvider::class);

while ($line = fgets(STDIN)) {
    [$key, $value] = explode(' ', trim($line));
    $old = $app['cache']->get($key, 'miss');
    echo $app['cache']->put($key, $value, 3600) ? $old : 'not stored', "\n";
    $app['cache']->forgetDriver(); // each page has a new client
}
