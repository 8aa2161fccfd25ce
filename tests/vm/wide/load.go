// The kind `requests` of load.c, with the same arguments and a goroutine for each request. THREADS bounds the
// requests in progress. Go decides how many of them run at once, and since 1.25 it follows the CPU limit for that.
package main

import (
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

const (
	monotonic, threadTime = 1, 3 // The numbers of the kernel's clocks.
	spread                = 0.5
)

type record struct {
	began, runs, count float64
	items              [16384]struct{ due, took float64 }
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func seconds(clock uintptr) float64 {
	var now syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&now)), 0)
	return float64(now.Nano()) / 1e9
}

// A raw call looks like computing to Go's scheduler. For an ordinary one, it would start another thread.
func work(burn int, left float64) {
	for left > 1e-5 {
		thread, before, ns := syscall.Gettid(), seconds(threadTime), uint64(left*1e9)
		syscall.RawSyscall6(syscall.SYS_PWRITE64, uintptr(burn), uintptr(unsafe.Pointer(&ns)), 8, 0, 0, 0)
		// The goroutine may have moved to another thread, which has another clock.
		if after := seconds(threadTime); syscall.Gettid() == thread {
			left -= after - before
		}
	}
}

func main() {
	number := func(place int) float64 { return must(strconv.ParseFloat(os.Args[place], 64)) }
	places := make(chan bool, int(number(3)))
	rate, calm, peak, first, last := number(4), number(5), number(6), number(7), number(8)
	chance := rand.New(rand.NewSource(0))

	burn := must(syscall.Open("/proc/burn", syscall.O_WRONLY, 0))
	file, size := must(syscall.Open(os.Args[1]+"/record", syscall.O_RDWR, 0)), unsafe.Sizeof(record{})
	must(0, syscall.Ftruncate(file, int64(size)))
	memory := must(syscall.Mmap(file, 0, int(size), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED))
	shared := (*record)(unsafe.Pointer(&memory[0]))
	shared.runs = 1

	var lock sync.Mutex
	for due, began := seconds(monotonic), 0.0; ; due += chance.ExpFloat64() / rate {
		if began == 0 && shared.began != 0 && due >= shared.began {
			due, began = shared.began, shared.began
			chance.Seed(int64(number(9)))
		}
		cpus := calm
		if began != 0 && first <= due-began && due-began < last {
			cpus = peak
		}
		time.Sleep(time.Duration((due - seconds(monotonic)) * 1e9))
		places <- true
		go func(due, began, cost float64) {
			work(burn, cost)
			<-places
			lock.Lock()
			defer lock.Unlock()
			if count := int(shared.count); began != 0 && count < len(shared.items) {
				shared.items[count].due, shared.items[count].took = due-began, seconds(monotonic)-due
				shared.count++
			}
		}(due, began, cpus/rate*(1+spread*(2*chance.Float64()-1)))
	}
}
