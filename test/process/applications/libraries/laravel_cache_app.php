<?php
// Laravel's cache, in database 1 as in a new project.
require 'Illuminate/autoload.php';

function say(...$words) { echo strtr(implode(' ', $words), "\n", ' ') . "\n"; }
function expect($feature, $got, $wanted) {
    $got === $wanted ? say('ok', $feature) : say('wrong', $feature, 'gave', json_encode($got), 'and not', json_encode($wanted));
}

$server = ['host' => '127.0.0.1', 'port' => (int) getenv('PORTS'), 'database' => 1];
$redis = new Illuminate\Redis\RedisManager(new Illuminate\Foundation\Application, 'phpredis', ['cache' => $server]);
$cache = new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($redis, 'laravel_cache', 'cache'));
$names = array_map(fn($i) => "page$i", range(0, 7));

for ($n = 0; ; ++$n, usleep(50000)) {
    try {
        $pages = array_fill_keys($names, "version $n");
        expect('many', [$cache->putMany($pages, 300), $cache->many($names)], [true, $pages]);
        expect('counter', $cache->increment('visits'), $n + 1);
        [$first, $second] = [$cache->lock('report', 60), $cache->lock('report', 60)];
        expect('lock', [$first->get(), $second->get(), $first->release()], [true, false, true]);
        $tagged = $cache->tags(['people', 'authors']);
        foreach ($names as $name) $tagged->put($name, "by $n", 300);
        $before = $tagged->get('page3');
        $tagged->flush();
        expect('tags', [$before, $tagged->get('page3')], ["by $n", null]);
    } catch (Exception $e) {
        say('error', $e::class, $e->getMessage());
    }
}
