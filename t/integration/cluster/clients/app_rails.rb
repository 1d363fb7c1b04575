# The cache store of Rails for frameworks.py, configured by config/environments/production.rb in the
# current folder.
require 'active_support'
require 'active_support/cache'
require 'active_support/ordered_options'
require 'logger'

config = ActiveSupport::OrderedOptions.new
eval(File.read('config/environments/production.rb'))
cache = ActiveSupport::Cache.lookup_store(*config.cache_store) # as Rails sets Rails.cache
cache.logger = Logger.new($stderr, level: :warn)
Dalli.logger = cache.logger

$stdout.sync = true
$stdin.each_line do |line|
  key, value = line.split
  old = cache.read(key) || 'miss'
  puts cache.write(key, value) ? old : 'not stored'
end
