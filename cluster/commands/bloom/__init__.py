"""The BF commands, with the replies and errors of RedisBloom 2.8."""
