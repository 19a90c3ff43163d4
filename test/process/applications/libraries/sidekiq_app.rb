# ruby sidekiq_app.rb: the producer. sidekiq -r sidekiq_app.rb: the worker.
require "sidekiq"
require "sidekiq/api"

def say(*words) = $stdout.syswrite(words.join(" ").tr("\n", " ") + "\n")

Redis.silence_deprecations = true
Redis.sadd_returns_boolean = true
Sidekiq.redis = { url: "redis://127.0.0.1:#{ENV["PORTS"].split(",").first}" }
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
Sidekiq.options[:poll_interval_average] = 1

class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }
  FAILED = {}

  def perform(kind, n)
    if kind == "retried" && !FAILED[n]
      FAILED[n] = true
      raise "once"
    end
    say "ran", kind, n
  end
end

unless Sidekiq.server?
  (0..).each do |n|
    %w[plain retried delayed].each do |kind|
      kind == "delayed" ? Job.perform_in(1, kind, n) : Job.perform_async(kind, n)
      say "sent", kind, n
    end
    say "ok", "stats" if Sidekiq::Stats.new.processes_size == 1
  rescue => e
    say "error", e.class, e.message
  ensure
    sleep 0.2
  end
end
