#!/usr/bin/ruby
# Rails' RedisCacheStore.

begin
  require 'logger'
  require 'redis'
  require 'active_support'
  require 'active_support/cache'
  require 'active_support/cache/redis_cache_store'
rescue LoadError
  exit 77
end

$stdout.sync = true

def check(got, want, name)
  puts got == want ? "ok #{name}"
    : "not ok #{name} - got #{got.inspect[0, 200]}, want #{want.inspect[0, 200]}"
end

# The store would turn errors into misses.
def store(**options)
  ActiveSupport::Cache::RedisCacheStore.new(
    url: "redis://#{ARGV[0]}:#{ARGV[1]}", read_timeout: 30, write_timeout: 30,
    error_handler: ->(exception:, **) { raise exception }, **options
  )
end

cache = store(namespace: 'app')
plain = store
many = (0...300).to_h { |i| ["views/#{i}", [i]] }
cache.write('a', { x: 1 }, expires_in: 100)
check([cache.read('a'), cache.read('none'), cache.exist?('a')], [{ x: 1 }, nil, true], 'write, read')
check([cache.fetch('b') { 2 }, cache.fetch('b') { 3 }], [2, 2], 'fetch')
check(cache.write('a', 2, unless_exist: true), false, 'unless_exist')
cache.write_multi(many)
check(cache.read_multi(*many.keys, 'none'), many, 'write_multi, read_multi')
check(cache.fetch_multi('views/1', 'c') { 7 }, { 'views/1' => [1], 'c' => 7 }, 'fetch_multi')
check([cache.increment('n', 5, expires_in: 100), cache.decrement('n')], [5, 4], 'increment')
cache.delete_matched('views/1??')
check(cache.read_multi(*many.keys).size, 200, 'delete_matched')
cache.delete_multi(['views/1', 'views/2'])
cache.delete('a')
check(cache.read_multi('views/1', 'views/3', 'a'), { 'views/3' => [3] }, 'delete_multi, delete')
plain.write('foreign', 1)
cache.clear
check([cache.read_multi(*many.keys), plain.read('foreign')], [{}, 1], 'clear of a namespace')
plain.clear
check(plain.read('foreign'), nil, 'clear')
