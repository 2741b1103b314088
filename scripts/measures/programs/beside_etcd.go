// What etcd gives on this machine, for scripts/bench: puts of 64 bytes by its own client, on one connection to the leader.
//
//	beside_etcd SECONDS MEMBER...
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const warmUp = 300 * time.Millisecond

var value = strings.Repeat("x", 64)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func tell(workload, metric string, figure float64, unit string) {
	fmt.Printf("{\"workload\":%q,\"metric\":%q,\"value\":%.1f,\"unit\":%q}\n", workload, metric, figure, unit)
}

func connectToLeader(members []string) *clientv3.Client {
	for turn := 0; turn < 300; turn++ {
		member := members[turn%len(members)]
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{member}})
		must(err)
		patience, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		status, err := client.Status(patience, member)
		cancel()
		must(err)
		if status.Leader == status.Header.MemberId {
			return client
		}
		client.Close()
		time.Sleep(100 * time.Millisecond)
	}
	log.Fatal("etcd has elected no leader")
	return nil
}

// measure gives each caller one put at a time, and returns the microseconds of those that ended within span, ascending.
func measure(client *clientv3.Client, callers int, span time.Duration) []float64 {
	var times []float64
	var lock sync.Mutex
	var running sync.WaitGroup
	begins := time.Now().Add(warmUp)
	ends := begins.Add(span)
	for caller := 0; caller < callers; caller++ {
		running.Add(1)
		go func(key string) {
			defer running.Done()
			for asked := time.Now(); asked.Before(ends); {
				_, err := client.Put(context.Background(), key, value)
				must(err)
				answered := time.Now()
				if answered.After(begins) && answered.Before(ends) {
					lock.Lock()
					times = append(times, answered.Sub(asked).Seconds()*1e6)
					lock.Unlock()
				}
				asked = answered
			}
		}("key" + strconv.Itoa(caller))
	}
	running.Wait()
	if len(times) == 0 {
		log.Fatal("no put has ended in time")
	}
	sort.Float64s(times)
	return times
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: beside_etcd SECONDS MEMBER...")
	}
	span, err := time.ParseDuration(os.Args[1] + "s")
	must(err)
	client := connectToLeader(os.Args[2:])
	times := measure(client, 1, span)
	tell("etcd_seq", "p50", times[len(times)/2], "us")
	tell("etcd_c64", "puts", float64(len(measure(client, 64, span)))/span.Seconds(), "ops/s")
}
