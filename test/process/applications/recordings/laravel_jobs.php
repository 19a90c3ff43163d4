<?php
require 'Illuminate/autoload.php';

class Job {
    function fire($job, $name) {
        echo "ran $name\n";
        if ($name == 'flaky' && $job->attempts() == 1) throw new Exception('once');
        $job->delete();
    }
}

$app = new Illuminate\Foundation\Application;
$app['log'] = new Psr\Log\NullLogger;
$app['redis'] = new Illuminate\Redis\RedisManager($app, 'phpredis', ['default' => ['url' => getenv('REDIS_URL')]]);
$capsule = new Illuminate\Queue\Capsule\Manager($app);
$capsule->addConnection(['driver' => 'redis', 'queue' => 'default', 'block_for' => 1]);
$queue = $capsule->getConnection();
foreach (['a', 'b', 'flaky'] as $name) $queue->push('Job', $name);
$queue->later(3, 'Job', 'delayed');
$errors = new Illuminate\Foundation\Exceptions\Handler($app);
$worker = new Illuminate\Queue\Worker($capsule->getQueueManager(), $app['events'], $errors, fn() => false);
$worker->daemon('default', 'default', new Illuminate\Queue\WorkerOptions(backoff: 1, sleep: 0, maxTries: 2, maxJobs: 5));
