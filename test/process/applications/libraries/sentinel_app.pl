# Finds its node through SENTINEL, with Perl's Redis.
use strict;
use warnings;
use Redis;
use Time::HiRes qw(sleep);

$| = 1;
my @sentinels = map { "127.0.0.1:$_" } split /,/, $ENV{PORTS};
my $client = Redis->new(sentinels => \@sentinels, service => "mymaster", name => "perl", reconnect => 10, every => 50_000);
my $last = 0;
while (1) {
    if (my $value = eval { $client->incr("perl") }) {
        print $value > $last ? "ok write\n" : "wrong the counter went from $last to $value\n";
        $last = $value;
    } else {
        print "error ", $@ =~ tr/\n/ /r, "\n";
    }
    sleep 0.02;
}
