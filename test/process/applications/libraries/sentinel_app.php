<?php
// sentinel_app.php predis|predis-quick|phpredis
// Finds its node through SENTINEL. After an error it makes a new client, as the next request of a PHP application would.
require_once 'Predis/Autoloader.php';
Predis\Autoloader::register();

$library = $argv[1];
$ports = array_map('intval', explode(',', getenv('PORTS')));

function predis(array $ports, bool $quick) {
    $client = new Predis\Client(array_map(fn($port) => "tcp://127.0.0.1:$port", $ports), ['replication' => 'sentinel', 'service' => 'mymaster']);
    if ($quick) $client->getConnection()->setRetryWait(50);
    return $client;
}

// phpredis has only the questions to a sentinel, so the application goes from one to the next.
function phpredis(array $ports) {
    foreach ($ports as $port) {
        try {
            [$host, $master] = (new RedisSentinel('127.0.0.1', $port))->getMasterAddrByName('mymaster');
            $client = new Redis();
            if ($host && $client->connect($host, (int) $master)) return $client;
        } catch (RedisException) {
            continue;
        }
    }
    throw new RuntimeException('no sentinel names a master');
}

for ($client = null, $last = 0;; usleep(20000)) {
    try {
        $client ??= $library == 'phpredis' ? phpredis($ports) : predis($ports, $library == 'predis-quick');
        if ((int) $client->get($library) < $last) echo "wrong a read lacks the write of $last\n";  // Predis asks for a replica here.
        $client->client('setname', $library);
        $value = $client->incr($library);
        if ($value === false) throw new RuntimeException($client->getLastError());
        echo $value > $last ? "ok write\n" : "wrong the counter went from $last to $value\n";
        $last = $value;
    } catch (Exception $error) {
        echo 'error ', strtr($error->getMessage(), "\n", ' '), "\n";
        $client = null;
    }
}
