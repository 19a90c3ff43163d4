# count_keys.rb PORT: the cluster client of redis-rb writes 60 keys, and prints what it counts over all masters.
require "json"
require "redis"

client = Redis.new(cluster: ["redis://127.0.0.1:#{ARGV[0]}"], timeout: 10)
60.times { |i| client.set("user:#{i}", i) }
puts [client.dbsize, client.keys("*").size, client.scan_each.count].to_json
