require "sidekiq/cli"
require "sidekiq/api"

class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }
  RUNS = []

  def perform(name)
    puts "ran #{name}"
    RUNS << name
    raise "once" if name == "flaky" && RUNS.count(name) == 1
    Process.kill("TERM", Process.pid) if RUNS.size == 5
  end
end

%w[a b flaky].each { |name| Job.perform_async(name) }
Job.perform_in(2, "delayed")
File.write("empty.rb", "")
Sidekiq.options[:poll_interval_average] = 3
Sidekiq::CLI.instance.parse(%w[-c 1 -g app -r ./empty.rb])
Sidekiq::CLI.instance.run
