// Server has a lock, a channel and a file.
package main

import (
	"os"
	"sync"
)

type store struct {
	mutex   sync.Mutex
	changes chan int
}

//go:noinline
func (s *store) put(file *os.File) {
	s.mutex.Lock()
	s.changes <- 1
	_ = file.Sync()
	s.mutex.Unlock()
}

func main() {
	(&store{changes: make(chan int, 1)}).put(os.Stdout)
}
