# Finds its node through SENTINEL, with redis-rb.
require "redis"

$stdout.sync = true
sentinels = ENV["PORTS"].split(",").map { |port| { host: "127.0.0.1", port: port.to_i } }
client = Redis.new(url: "redis://mymaster", sentinels: sentinels, role: :master, id: "redis-rb")
last = 0
loop do
  begin
    value = client.incr("redis-rb")
    puts value > last ? "ok write" : "wrong the counter went from #{last} to #{value}"
    last = value
  rescue Redis::BaseError => error
    puts "error #{error.message.tr("\n", " ")}"
  end
  sleep 0.02
end
