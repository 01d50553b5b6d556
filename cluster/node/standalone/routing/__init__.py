"""standalone-port in a sharded cluster, where any node routes requests to the owners of their slots.

Flow control and disconnects follow these rules:

- Once many of a client's replies are waiting, the entry node reads only the reply that is due next. Otherwise
  the replies of fast shards would pile up behind that of a slow one.
- The entry node keeps reading from a client that has unread replies or is blocked. Otherwise a client that
  sends a long pipeline before it reads would deadlock, and a disconnect behind the pipeline would go
  unnoticed.
- After a client's input has ended, the entry node sends a `cancel` message behind each blocking request. The
  owner closes the stream only if that request really blocks. So nothing is popped later for a client that has
  gone, and a pipeline that does not block still completes.
- Only the entry node applies `timeout` and `maxclients`. If owners did, they could close a stream just as a
  request arrives.
"""
