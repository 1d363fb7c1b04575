<?php
// A Symfony application for frameworks.py, configured by config/packages/cache.yaml in the current
// folder.
require 'Symfony/Bundle/FrameworkBundle/autoload.php';
require 'Symfony/Component/Yaml/autoload.php';

use Symfony\Bundle\FrameworkBundle\FrameworkBundle;
use Symfony\Component\Config\Loader\LoaderInterface;
use Symfony\Component\HttpKernel\Kernel;

class App extends Kernel
{
    public function registerBundles(): iterable
    {
        return [new FrameworkBundle()];
    }

    public function registerContainerConfiguration(LoaderInterface $loader): void
    {
        $loader->load(getcwd() . '/config/packages/cache.yaml');
    }

    public function getProjectDir(): string
    {
        return getcwd();
    }
}

while ($line = fgets(STDIN)) {
    [$key, $value] = explode(' ', trim($line));
    $app = new App('prod', false); // each page has a new client
    $app->boot();
    $cache = $app->getContainer()->get('cache.app');
    $item = $cache->getItem($key);
    $old = $item->get() ?? 'miss';
    echo $cache->save($item->set($value)) ? $old : 'not stored', "\n";
    $app->shutdown();
    unset($app, $cache, $item);
    gc_collect_cycles(); // closes the connection
}
