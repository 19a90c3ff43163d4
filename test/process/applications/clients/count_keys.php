<?php
// count_keys.php PORT: the cluster client of phpredis writes 60 keys, and prints what it counts over all masters.
$client = new RedisCluster(null, ["127.0.0.1:$argv[1]"], 10, 10);
for ($i = 0; $i < 60; $i++) {
    $client->set("user:$i", $i);
}
$size = $scanned = 0;
foreach ($client->_masters() as $master) {
    $size += $client->dbSize($master);
    $cursor = null;
    do {
        $scanned += count($client->scan($cursor, $master) ?: []);
    } while ($cursor > 0);
}
echo json_encode([$size, count($client->keys("*")), $scanned]), "\n";
