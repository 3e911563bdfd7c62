# Settings of this node. man miruvor-start has all of them, and
#   sudo miruvor config check /etc/miruvor.yaml
# says whether this file is right. Afterwards: systemctl restart miruvor

name: n1
data: /var/lib/miruvor

# Only this machine reaches the node. Without certificates, whoever reaches the client port
# can read and change everything, and whoever reaches the peer port can damage the cluster.
client: 127.0.0.1:2379
peer: 127.0.0.1:2380

# A cluster of three: write the same on each, with its own name, client and peer above,
# before the first start.
# initial-cluster-token: production
# found-until: 2026-05-17    # the day of the first start
# initial-cluster:
#   n1: 10.0.0.1:2380
#   n2: 10.0.0.2:2380
#   n3: 10.0.0.3:2380
