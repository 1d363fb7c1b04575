# The row of Cache::Memcached::Fast, for takeover_clients.py.
use strict;
use warnings;
use Cache::Memcached::Fast;

my ($prefix, $servers, undef, @given) = @ARGV;
my $cache = Cache::Memcached::Fast->new({
    servers => [split /,/, $servers], connect_timeout => 60, io_timeout => 60,
    map { eval($_) } grep { $_ } @given });
my $stored = grep { $cache->set("$prefix$_", 'value') } 0 .. 99;
$| = 1;
print "stored\n";
<STDIN>;
my $deleted = grep { $cache->delete("$prefix$_") } 0 .. 99;
