<?php
// Pages with a session for frameworks.py, configured by php.ini in the current folder.  They write
// to STDOUT, because PHP starts no session after an echo.
set_error_handler(function ($level, $message) use (&$warning) {
    $warning ??= $message;
});

while ($line = fgets(STDIN)) {
    [$key, $value] = explode(' ', trim($line));
    $warning = null;
    session_id($key);
    $old = session_start() ? $_SESSION['value'] ?? 'miss' : 'not started';
    $_SESSION['value'] = $value;
    session_write_close();
    fwrite(STDOUT, ($warning ?? $old) . "\n");
}
