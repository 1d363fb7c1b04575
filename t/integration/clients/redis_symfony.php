<?php
// Symfony's RedisAdapter, over phpredis and over Predis.

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Cache\Adapter\TagAwareAdapter;

if (!@include_once 'Symfony/Component/Cache/autoload.php') {
    exit(77);
}
@include_once 'Predis/Autoloader.php';
if (class_exists('Predis\Autoloader')) {
    Predis\Autoloader::register();
}
error_reporting(E_ALL & ~E_DEPRECATED);

// The adapter would only log errors.
class Raising extends Psr\Log\AbstractLogger
{
    public function log($level, $message, array $context = []): void
    {
        if ($level !== 'info') {
            throw $context['exception'] ?? new RuntimeException($message);
        }
    }
}

function check($got, $want, $name)
{
    echo $got === $want ? "ok $name\n" : "not ok $name - got " . json_encode($got) . "\n";
}

function hits($cache, $keys)
{
    return count(array_filter(iterator_to_array($cache->getItems($keys)), fn ($i) => $i->isHit()));
}

function session($class, $dsn)
{
    $redis = RedisAdapter::createConnection($dsn, ['class' => $class]);
    [$cache, $plain] = [new RedisAdapter($redis, 'app', 100), new RedisAdapter($redis)];
    $cache->setLogger(new Raising());
    $plain->setLogger(new Raising());
    $keys = array_map(fn ($i) => "views.$i", range(0, 299));

    check([$cache->get('a', fn () => [1]), $cache->get('a', fn () => 2), $cache->hasItem('a')],
        [[1], [1], true], "$class get");
    foreach ($cache->getItems($keys) as $key => $item) {
        $cache->saveDeferred($item->set($key));
    }
    check([$cache->commit(), hits($cache, $keys)], [true, 300], "$class commit, getItems");
    check([$cache->deleteItems(['views.0', 'a']), $cache->hasItem('a')], [true, false],
        "$class deleteItems");
    check([$cache->clear('views.1'), hits($cache, $keys)], [true, 188], "$class clear of a prefix");
    $tagged = new TagAwareAdapter($cache, null, 0);
    $tagged->save($tagged->getItem('t')->set(1)->tag('red'));
    check([$tagged->hasItem('t'), $tagged->invalidateTags(['red']), $tagged->hasItem('t')],
        [true, true, false], "$class TagAwareAdapter");
    $plain->save($plain->getItem('foreign')->set(1));
    check([$cache->clear(), hits($cache, $keys), $plain->hasItem('foreign')], [true, 0, true],
        "$class clear of a namespace");
    check([$plain->clear(), $plain->hasItem('foreign')], [true, false], "$class clear");
}

$classes = array_filter(['Redis', 'Predis\Client'], 'class_exists');
foreach ($classes as $class) {
    session($class, "redis://$argv[1]:$argv[2]");
}
exit($classes ? 0 : 77);
