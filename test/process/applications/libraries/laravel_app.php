<?php
// laravel_app.php worker|producer
require 'Illuminate/autoload.php';

function say(...$words) { echo strtr(implode(' ', $words), "\n", ' ') . "\n"; }

class Job {
    function fire($job, $data) {
        if ($data[0] == 'retried' && $job->attempts() == 1) throw new DomainException('once');
        say('ran', ...$data);
        $job->delete();
    }
}

class Errors extends Illuminate\Foundation\Exceptions\Handler {
    function report(Throwable $e) { if (!$e instanceof DomainException) say('error', $e::class, $e->getMessage()); }
}

$nodes = array_map(fn($port) => ['host' => '127.0.0.1', 'port' => (int) $port], explode(',', getenv('PORTS')));
$name = getenv('TAG') . 'laravel';
$app = new Illuminate\Foundation\Application;
$app['redis'] = new Illuminate\Redis\RedisManager($app, 'phpredis',
    getenv('CLIENT') == 'cluster' ? ['clusters' => ['default' => $nodes]] : ['default' => $nodes[0]]);
$capsule = new Illuminate\Queue\Capsule\Manager($app);
$capsule->addConnection(['driver' => 'redis', 'queue' => $name, 'block_for' => 1, 'retry_after' => getenv('STOCK') ? 90 : 3]);

if ($argv[1] == 'worker') {
    $worker = new Illuminate\Queue\Worker($capsule->getQueueManager(), $app['events'], new Errors($app), fn() => false);
    exit($worker->daemon('default', $name, new Illuminate\Queue\WorkerOptions(backoff: 1, sleep: 0, maxTries: 10)));
}
for ($n = 0; ; ++$n, usleep(200000)) {
    try {
        $queue = $capsule->getConnection();
        foreach (['plain', 'retried', 'delayed'] as $kind) {
            $kind == 'delayed' ? $queue->later(1, 'Job', [$kind, $n]) : $queue->push('Job', [$kind, $n]);
            say('sent', $kind, $n);
        }
    } catch (Exception $e) {
        say('error', $e::class, $e->getMessage());
    }
}
