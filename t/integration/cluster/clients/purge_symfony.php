<?php
// Symfony's cache for regions_frameworks.py, on the port in argv[1].
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\MemcachedAdapter;
use Symfony\Component\Cache\Adapter\TagAwareAdapter;

$client = MemcachedAdapter::createConnection("memcached://127.0.0.1:$argv[1]");

while ($line = fgets(STDIN)) {
    [$verb, $how, $value] = explode(' ', trim($line));
    // Each page has a new pool. FrameworkBundle gives each pool a namespace.
    $cache = new MemcachedAdapter($client, $how == 'clearWithoutNamespace' ? '' : $how);
    $cache = $how == 'invalidateTags' ? new TagAwareAdapter($cache) : $cache;
    if ($verb == 'read') {
        echo $cache->get('post', function ($item) use ($how, $value) {
            if ($how == 'invalidateTags') {
                $item->tag('posts');
            }
            return $value;
        }), "\n";
    } else {
        $isDone = match ($how) {
            'delete' => $cache->delete('post'),
            'invalidateTags' => $cache->invalidateTags(['posts']),
            'clear', 'clearWithoutNamespace' => $cache->clear(),
        };
        echo $isDone ? 'purged' : 'failed', "\n";
    }
}
