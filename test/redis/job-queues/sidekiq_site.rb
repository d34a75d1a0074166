# A worker or a sender of Sidekiq. site.ts describes the arguments and the output.
require 'sidekiq/cli' if ARGV.first == 'work'
require 'sidekiq'

role, port = ARGV
$stdout.sync = true
Redis.silence_deprecations = true
login = ENV['REDIS_USER'] && "#{ENV['REDIS_USER']}:any@"
Sidekiq.redis = { url: "redis://#{login}127.0.0.1:#{port}/2", network_timeout: login ? 600 : 20 }
Sidekiq.logger.level = :warn

class Report
  include Sidekiq::Job

  def perform(id)
    sleep 0.1
    Report.perform_async(id.sub('parent', 'child')) if id.start_with?('parent')
    $stdout.write "ran #{id}\n"
  end
end

if role == 'work'
  Sidekiq.options[:poll_interval_average] = 1
  cli = Sidekiq::CLI.instance
  cli.parse(['--require', File.expand_path(__FILE__), '--concurrency', '2', '--environment', 'production'])
  # Sidekiq would otherwise load this file a second time.
  $LOADED_FEATURES << File.expand_path(__FILE__)
  cli.run
else
  $stdin.each_line do |line|
    id, delay = line.split
    Report.perform_in(Integer(delay), id)
    puts "sent #{id}"
  rescue Redis::BaseError => error
    puts "failed #{id} #{error.message}"
  end
end
