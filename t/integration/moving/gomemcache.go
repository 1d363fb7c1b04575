// The row of gomemcache, for takeover_clients.py.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

func main() {
	cache := memcache.New(strings.Split(os.Args[2], ",")...)
	cache.Timeout = time.Minute
	for i := 0; i < 100; i++ {
		cache.Set(&memcache.Item{Key: fmt.Sprint(os.Args[1], i), Value: []byte("value")})
	}
	fmt.Println("stored")
	fmt.Scanln()
	for i := 0; i < 100; i++ {
		cache.Delete(fmt.Sprint(os.Args[1], i))
	}
}
