<?php
// The rows of php-memcached and of its sessions, for takeover_clients.py.
[, $prefix, $servers, $name] = $argv;
$given = array_filter(array_slice($argv, 4));

if ($name == 'PHP sessions') {
    foreach (['session.save_handler=memcached', "session.save_path=$servers",
              'session.use_cookies=0', 'session.cache_limiter=',
              'memcached.sess_connect_timeout=60000', ...$given] as $line) {
        if (ini_set(...explode('=', $line, 2)) === false) {
            exit("invalid: $line\n");
        }
    }
    $set = fn ($key) => session_id($key) !== false && session_start() &&
        ($_SESSION['user'] = 'value') && session_write_close();
    $delete = fn ($key) => session_id($key) !== false && session_start() && session_destroy();
} else {
    $cache = new Memcached();
    if (!$cache->setOptions(eval('return [' . implode(', ', $given) . '];'))) {
        exit("invalid options\n");
    }
    $cache->setOptions([Memcached::OPT_CONNECT_TIMEOUT => 60000,
                        Memcached::OPT_POLL_TIMEOUT => 60000]);
    $cache->addServers(array_map(fn ($one) => explode(':', $one), explode(',', $servers)));
    $set = fn ($key) => $cache->set($key, 'value');
    $delete = fn ($key) => $cache->delete($key);
}
for ($i = 0; $i < 100; $i++) {
    $set("$prefix$i");
}
fwrite(STDOUT, "stored\n"); // echo would count as output before a session's headers
fgets(STDIN);
for ($i = 0; $i < 100; $i++) {
    $delete("$prefix$i");
}
