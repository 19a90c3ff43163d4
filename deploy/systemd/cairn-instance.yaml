# The pattern of /etc/cairn/cairn-INSTANCE.yaml, for the service cairn@INSTANCE. Put the instance's digit in place of the word in
# capitals, and the machine's address in place of 192.0.2.11. The secrets come from /etc/cairn/cairn.env.
data_dir: /var/lib/cairn-instances/INSTANCE
memory:
  budget: 8%  # for each of three instances; together they then take what one node takes by default
client:
  listen: 0.0.0.0:640INSTANCE
  advertise: 192.0.2.11:640INSTANCE   # this node, as clients reach it
  cluster_listen: 0.0.0.0:940INSTANCE # the slot map sends cluster clients to this port
peer:
  listen: 0.0.0.0:740INSTANCE
  advertise: 192.0.2.11:740INSTANCE   # this node, as the others reach it
admin:
  listen: 0.0.0.0:840INSTANCE
  advertise: 192.0.2.11:840INSTANCE
