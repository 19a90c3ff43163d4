# Makes cairn@.service out of cairn.service, so that both have the same limits and protections:
#   sed -f instance.sed cairn.service >cairn@.service
1c\
# One of several nodes on a machine: cairn@1 to cairn@9. docs/operating/installing.md says how to set them up.\
# Installation puts the program's real place in.
s/^Description=.*/&, instance %i/
s/cairn\.yaml/cairn-%i.yaml/
s/systemctl reload cairn/&@1/
s|^StateDirectory=cairn$|&-instances/%i|
/^# Secrets/d
/^EnvironmentFile=/i\
# The host name tells the cluster which nodes fail together. Either file below can name the machine otherwise.\
Environment=CAIRN_CLUSTER__MACHINE=%H\
# The instances of the host db1 are named db1-1, db1-2 and so on. The instance's own file below can name it otherwise.\
Environment=CAIRN_NODE__NAME=%H-%i\
# All instances share the secrets.
/^EnvironmentFile=/a\
# Each instance has its own CAIRN_FLAGS for the first start, because only one of them may create the cluster.\
EnvironmentFile=/etc/cairn/cairn-%i.env
