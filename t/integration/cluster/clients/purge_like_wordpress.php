<?php
// A model of WordPress' object cache for regions_frameworks.py, on the port in argv[1].
//
// This is not WordPress: Debian has no package of its memcached drop-in. The model uses keys as the
// drop-in does. Each key contains the site's flush number, which starts as the time, and which
// wp_cache_flush() increments. The key of a query also contains its group's value last_changed,
// which WordPress sets after a change.
$client = new Memcached();
$client->addServer('127.0.0.1', (int) $argv[1]);

function remember(Memcached $client, string $key, string $value): string
{
    $found = $client->get($key);
    if ($found === false) {
        $client->add($key, $value);
    }
    return $found === false ? $value : $found;
}

while ($line = fgets(STDIN)) {
    [$verb, $how, $value] = explode(' ', trim($line));
    $now = (string) (int) (microtime(true) * 1e6);
    $group = remember($client, 'wp:flush_number', $now) . ':wp:posts:';
    $key = $group . $how;
    if ($how == 'last_changed') {
        $key = $group . 'query:' . remember($client, $group . 'last_changed', $now);
    }
    if ($verb == 'read') {
        echo remember($client, $key, $value), "\n";
    } else {
        $isDone = match ($how) {
            'wp_cache_delete' => $client->delete($key),
            'last_changed' => $client->set($group . 'last_changed', $now),
            'wp_cache_flush' => $client->increment('wp:flush_number'),
        };
        echo $isDone ? 'purged' : 'failed', "\n";
    }
}
