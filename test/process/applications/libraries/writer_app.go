// Usage: writer_app CLIENT KEYS ADDRESS...
//
// Adds increasing numbers to the sets CLIENT:0 to CLIENT:KEYS-1, and reads each number back.
// Prints "sent KEY NUMBER" for every acknowledged write.
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/FZambia/sentinel"
	oldredigo "github.com/garyburd/redigo/redis"
	redigo "github.com/gomodule/redigo/redis"
	"github.com/mna/redisc"
	goredis2 "gopkg.in/redis.v2"
	goredis5 "gopkg.in/redis.v5"
)

const masterName = "mymaster"

// A client runs a set command that has an integer reply.
type client func(command, key, member string) (int64, error)

// dialAny does for a plain client what a TCP load balancer would do.
func dialAny(addresses []string) (connection net.Conn, err error) {
	for _, address := range addresses {
		if connection, err = net.Dial("tcp", address); err == nil {
			break
		}
	}
	return connection, err
}

func goRedis2(library *goredis2.Client) client {
	return func(command, key, member string) (int64, error) {
		request := goredis2.NewIntCmd(command, key, member)
		library.Process(request)
		return request.Result()
	}
}

func goRedis5(process func(goredis5.Cmder) error) client {
	return func(command, key, member string) (int64, error) {
		request := goredis5.NewIntCmd(command, key, member)
		err := process(request)
		return request.Val(), err
	}
}

func oldRedigoPool(dial func() (oldredigo.Conn, error)) client {
	pool := &oldredigo.Pool{MaxIdle: 1, Dial: dial}
	return func(command, key, member string) (int64, error) {
		connection := pool.Get()
		defer connection.Close()
		return oldredigo.Int64(connection.Do(command, key, member))
	}
}

func redigoPool(dial func() (redigo.Conn, error)) client {
	pool := &redigo.Pool{MaxIdle: 1, Dial: dial}
	return func(command, key, member string) (int64, error) {
		connection := pool.Get()
		defer connection.Close()
		return redigo.Int64(connection.Do(command, key, member))
	}
}

func dialRedigo(address string) (redigo.Conn, error) {
	return redigo.Dial("tcp", address)
}

func redigoSentinel(addresses []string) client {
	// With only one configured sentinel, the client depends on discovering the others.
	sentinels := &sentinel.Sentinel{Addrs: addresses[:1:1], MasterName: masterName, Dial: dialRedigo}
	must(sentinels.Discover())
	return redigoPool(func() (redigo.Conn, error) {
		address, err := sentinels.MasterAddr()
		if err != nil {
			return nil, err
		}
		connection, err := dialRedigo(address)
		if err == nil && !sentinel.TestRole(connection, "master") {
			connection.Close()
			return nil, errors.New(address + " is not a master")
		}
		return connection, err
	})
}

func redigoCluster(addresses []string) client {
	cluster := &redisc.Cluster{StartupNodes: addresses}
	cluster.CreatePool = func(address string, _ ...redigo.DialOption) (*redigo.Pool, error) {
		return &redigo.Pool{MaxIdle: 1, Dial: func() (redigo.Conn, error) { return dialRedigo(address) }}, nil
	}
	must(cluster.Refresh())
	return func(command, key, member string) (int64, error) {
		connection, err := redisc.RetryConn(cluster.Get(), 5, 100*time.Millisecond)
		must(err)
		defer connection.Close()
		return redigo.Int64(connection.Do(command, key, member))
	}
}

func connect(name string, addresses []string) client {
	dial := func() (net.Conn, error) { return dialAny(addresses) }
	netDial := func(_, _ string) (net.Conn, error) { return dial() }
	switch name {
	case "go-redis2-plain":
		return goRedis2(goredis2.NewClient(&goredis2.Options{Dialer: dial}))
	case "go-redis2-sentinel":
		return goRedis2(goredis2.NewFailoverClient(&goredis2.FailoverOptions{MasterName: masterName, SentinelAddrs: addresses}))
	case "go-redis5-plain":
		return goRedis5(goredis5.NewClient(&goredis5.Options{Dialer: dial}).Process)
	case "go-redis5-cluster":
		return goRedis5(goredis5.NewClusterClient(&goredis5.ClusterOptions{Addrs: addresses}).Process)
	case "go-redis5-sentinel":
		return goRedis5(goredis5.NewFailoverClient(&goredis5.FailoverOptions{MasterName: masterName, SentinelAddrs: addresses}).Process)
	case "old-redigo-plain":
		return oldRedigoPool(func() (oldredigo.Conn, error) { return oldredigo.Dial("tcp", "", oldredigo.DialNetDial(netDial)) })
	case "redigo-plain":
		return redigoPool(func() (redigo.Conn, error) { return redigo.Dial("tcp", "", redigo.DialNetDial(netDial)) })
	case "redigo-cluster":
		return redigoCluster(addresses)
	case "redigo-sentinel":
		return redigoSentinel(addresses)
	}
	panic("unknown client " + name)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func writeAndRead(run client, key, member string) error {
	if _, err := run("sadd", key, member); err != nil {
		return err
	}
	fmt.Println("sent", key, member)
	found, err := run("sismember", key, member)
	if err == nil && found != 1 {
		fmt.Println("wrong", key, "lacks the acknowledged member", member)
	}
	return err
}

func main() {
	name := os.Args[1]
	keys, err := strconv.Atoi(os.Args[2])
	must(err)
	run, pace := connect(name, os.Args[3:]), time.NewTicker(20*time.Millisecond)
	for number := 0; ; number++ {
		if err := writeAndRead(run, fmt.Sprint(name, ":", number%keys), strconv.Itoa(number)); err != nil {
			fmt.Println("error", name, err)
		}
		<-pace.C
	}
}
