# The rows of Dalli and Rails, for takeover_clients.py.
require 'dalli'

prefix, servers, name, *given = ARGV
options = eval("{#{given.reject(&:empty?).join(', ')}}").merge(socket_timeout: 60)
if name == 'Rails'
  require 'active_support'
  require 'active_support/cache'
  cache = ActiveSupport::Cache.lookup_store(:mem_cache_store, *servers.split(','), options)
  100.times { |i| cache.write("#{prefix}#{i}", 'value') }
else
  cache = Dalli::Client.new(servers.split(','), options)
  100.times { |i| cache.set("#{prefix}#{i}", 'value') }
end
puts 'stored'
$stdout.flush
$stdin.gets
100.times do |i|
  cache.delete("#{prefix}#{i}")
rescue Dalli::DalliError => e
  warn e
end
