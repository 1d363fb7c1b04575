// Uses a cache as Loki uses its chunk cache, for loki.py: parallel sets, and gets in batches.
//
// usage: chunks ADDRESS TIMEOUT COUNT
// For each line of input it reads all chunks, stores the missing ones, and prints the numbers of
// hits and of failed requests.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

const batch = 4

var hits, failures atomic.Int32

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// chunk returns 0.5 to 2 MB that do not compress.
func chunk(number int) []byte {
	value := make([]byte, (1+number%batch)*500000)
	rand.New(rand.NewSource(int64(number))).Read(value)
	return value
}

// fetch reads one batch.
func fetch(client *memcache.Client, first int) {
	var keys []string
	for number := first; number < first+batch; number++ {
		keys = append(keys, fmt.Sprintf("tenant/%016x/18c2f0:18c9a4:%x", number, number))
	}
	found, err := client.GetMulti(keys)
	if err != nil {
		log.Print(err)
		failures.Add(1)
		return
	}
	for i, key := range keys {
		if item := found[key]; item == nil {
			if client.Set(&memcache.Item{Key: key, Value: chunk(first + i)}) != nil {
				failures.Add(1)
			}
		} else if bytes.Equal(item.Value, chunk(first+i)) {
			hits.Add(1)
		} else {
			log.Fatal("wrong value of ", key)
		}
	}
}

func main() {
	client := memcache.New(os.Args[1])
	timeout, err := time.ParseDuration(os.Args[2])
	check(err)
	client.Timeout = timeout
	count, err := strconv.Atoi(os.Args[3])
	check(err)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var workers sync.WaitGroup
		for worker := 0; worker < 2; worker++ {
			workers.Add(1)
			go func(first int) {
				defer workers.Done()
				for ; first < count; first += 2 * batch {
					fetch(client, first)
				}
			}(worker * batch)
		}
		workers.Wait()
		fmt.Println(hits.Swap(0), failures.Swap(0))
	}
}
