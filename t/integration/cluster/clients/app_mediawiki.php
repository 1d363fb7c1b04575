<?php
// A wiki without a database for frameworks.py, configured by LocalSettings.php in the current
// folder.  A key is in the main cache, or in the store of sessions or of parsed pages.
define('MEDIAWIKI', true);
define('MW_ENTRY_POINT', 'cli');
define('MW_NO_SESSION', 1);
define('MW_CONFIG_FILE', getcwd() . '/Wiki.php');
file_put_contents(MW_CONFIG_FILE, '<?php
    $wgServer = "http://localhost";
    $wgLocalisationCacheConf["storeClass"] = LCStoreNull::class;
    $wgTmpDirectory = getcwd();
' . file_get_contents('LocalSettings.php'));
$wgCommandLineMode = true;
require getenv('MW_INSTALL_PATH') . '/includes/BootstrapHelperFunctions.php';
require getenv('MW_INSTALL_PATH') . '/includes/Setup.php';

$stores = [['main', $wgMainCacheType], ['MWSession', $wgSessionCacheType],
           ['pcache', $wgParserCacheType]];
while ($line = fgets(STDIN)) {
    [$key, $value] = explode(' ', trim($line));
    [$group, $type] = $stores[crc32($key) % count($stores)];
    $cache = ObjectCache::getInstance($type);
    $key = $cache->makeKey($group, $key);
    $old = $cache->get($key) ?: 'miss';
    echo $cache->set($key, $value, 3600) ? $old : 'not stored', "\n";
    ObjectCache::clear(); // each page has a new client
}
