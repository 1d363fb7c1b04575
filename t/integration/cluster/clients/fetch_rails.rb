# The cache store of Rails for stampede.py, configured by config/environments/production.rb in the
# current folder.
require 'logger'
require 'active_support'
require 'active_support/cache'
require 'active_support/ordered_options'

# Logs a query, and waits until the test unlocks the database.
def query
  File.open('database', 'a') do |database|
    database.syswrite('q')
    database.flock(File::LOCK_SH)
  end
  'page'
end

config = ActiveSupport::OrderedOptions.new
eval(File.read('config/environments/production.rb'))
cache = ActiveSupport::Cache.lookup_store(*config.cache_store) # as Rails sets Rails.cache
cache.logger = Logger.new($stderr, level: :warn)
Dalli.logger = cache.logger if defined?(Dalli)

$stdout.sync = true
thread = nil
$stdin.each_line do |line|
  verb, key = line.split
  cache.delete(key) if verb == 'delete'
  thread = Thread.new { cache.fetch(key) { query } } if verb == 'start'
  cache.write(key, 'written') if verb == 'write'
  puts case verb
       when 'fetch' then cache.fetch(key) { query }
       when 'join' then thread.value
       else 'done'
       end
end
