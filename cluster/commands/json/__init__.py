"""The JSON commands, with the replies and errors of RedisJSON 2.8."""
