# Does for Sidekiq what jobs.py does. Sidekiq finds REDIS_URL by itself, and stores no results.
require "sidekiq"

class Work
  include Sidekiq::Worker

  def perform(number)
    sleep 0.02
    File.write("finished", "#{number}\n", mode: "a")
  end
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  $stdin.each_line do |line|
    line.split.each { |number| Work.perform_async(Integer(number)) }
    puts "submitted"
  end
end
