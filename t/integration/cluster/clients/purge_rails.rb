# The cache store of Rails for regions_frameworks.py, on the port in ARGV[0].
require 'active_support'
require 'active_support/cache'

cache = ActiveSupport::Cache.lookup_store(:mem_cache_store, "127.0.0.1:#{ARGV[0]}",
                                          socket_timeout: 30)

$stdout.sync = true
$stdin.each_line do |line|
  verb, how, value = line.split
  if verb == 'read'
    puts cache.fetch(how) { value }
  else
    how == 'delete' ? cache.delete(how) : cache.clear
    puts 'purged'
  end
end
