# A sender or a worker of Sidekiq. job-program.ts describes the input and the output.
require 'sidekiq/cli'
require 'sidekiq/launcher'

role, url = ARGV
$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
Sidekiq.redis = { url: url, network_timeout: 20, size: 15 }

class Report
  include Sidekiq::Job

  def perform(_text) = print('.')
end

if role == 'worker'
  Sidekiq::Launcher.new(Sidekiq.options.merge!(queues: ['default'], concurrency: 10)).run
  sleep
end

$stdin.each_line do |line|
  end_time = Time.now + line.to_f
  count = 0
  while count.zero? || Time.now < end_time
    Report.perform_async('x' * 160)
    count += 1
  end
  puts "= #{count}"
end
