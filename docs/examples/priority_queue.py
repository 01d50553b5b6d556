from starling.extending import CommandError, Redis, function


@function()
def push_job(redis: Redis, keys: list[bytes], args: list[bytes]) -> int:
    """Adds a job to a queue. The arguments are the priority (lowest runs first) and the job."""
    priority, job = args
    return redis.call("ZADD", keys[0], priority, job)


@function()
def take_job(redis: Redis, keys: list[bytes], _args: list[bytes]) -> bytes | None:
    """Moves the next job from the queue to the hash of running jobs, and returns it."""
    queue, running = keys
    popped = redis.call("ZPOPMIN", queue)
    if not popped:
        return None
    job, priority = popped
    redis.call("HSET", running, job, priority)
    return job


@function()
def finish_job(redis: Redis, keys: list[bytes], args: list[bytes]) -> str:
    """Removes a job from the hash of running jobs."""
    if not redis.call("HDEL", keys[0], args[0]):
        raise CommandError("ERR this job was not begun")
    return "OK"
