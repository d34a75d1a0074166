# Sidekiq's calls on a backlog. library-program.ts describes the input and the output.
require 'sidekiq/cli'
require 'sidekiq/launcher'

port, database = ARGV
$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.redis = { url: "redis://127.0.0.1:#{port}/#{database}", network_timeout: 20 }
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
Sidekiq.error_handlers.replace([->(error, _) { warn error.message unless error.message == 'no printer' }])

# A worker leaves the due jobs alone, so that the call `schedule` can count them.
class IdleScheduler
  def enqueue_jobs; end
  def terminate; end
end
Sidekiq.options.merge!(queues: ['default'], concurrency: 2, scheduled_enq: IdleScheduler,
                       dead_max_jobs: 1_000_000)

class Report
  include Sidekiq::Job
  sidekiq_retry_in { 86_400 }
  RUNS = Thread::Queue.new

  def perform(number)
    RUNS << number
    raise 'no printer' if (number % 10).zero?
  end
end

# This client middleware calls a block for each job that is pushed.
class PushHook
  def initialize(block) = @block = block

  def call(*)
    @block.call
    yield
  end
end

module Calls
  module_function

  def pile(size)
    waiting, due, failed, dead = (0...size).each_slice(size / 4).to_a
    Report.perform_bulk(waiting.zip)
    due.each { |number| Sidekiq::Client.push('class' => Report, 'args' => [number], 'at' => Time.now.to_f) }
    failed.each { |number| record_failure(number, 25) }
    dead.each { |number| record_failure(number, 0) }
    nil
  end

  def record_failure(number, retries)
    job = { class: 'Report', args: [number], queue: 'default', retry: retries, jid: SecureRandom.hex(12) }
    Sidekiq::JobRetry.new.local(Report.new, Sidekiq.dump_json(job), 'default') { raise 'no printer' }
  rescue Sidekiq::JobRetry::Skip
    # Sidekiq raises this once it has stored the job.
  end

  def count(_)
    { waiting: Sidekiq::Queue.new.size, due: Sidekiq::ScheduledSet.new.size,
      failed: Sidekiq::RetrySet.new.size, dead: Sidekiq::DeadSet.new.size }
  end

  def send(number) = Report.perform_async(number)

  def work(count)
    launcher = Sidekiq::Launcher.new(Sidekiq.options)
    launcher.run
    sleep 0.01 until Report::RUNS.size >= count
    launcher.stop
    Array.new(Report::RUNS.size) { Report::RUNS.pop }
  end

  def schedule(count)
    scheduler = Sidekiq::Scheduled::Enq.new
    Sidekiq.client_middleware.add(PushHook, -> { scheduler.terminate if (count -= 1).zero? })
    scheduler.enqueue_jobs
    Sidekiq.client_middleware.remove(PushHook)
    nil
  end

  def retry_failed(count) = Sidekiq::RetrySet.new.first(count).each(&:retry).size
  def retry_dead(count) = Sidekiq::DeadSet.new.first(count).each(&:retry).size
  def clear_due(_) = Sidekiq::ScheduledSet.new.clear
  def clear_failed(_) = Sidekiq::RetrySet.new.clear
  def clear_dead(_) = Sidekiq::DeadSet.new.clear
  def clear_queue(_) = Sidekiq::Queue.new.clear
end

$stdin.each_line do |line|
  name, number = line.split
  puts "= #{Calls.public_send(name, Integer(number)).to_json}"
rescue Redis::BaseError => error
  puts "! #{error.message}"
end
