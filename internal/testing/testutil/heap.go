package testutil

import "runtime"

// LiveHeap returns the bytes of the heap that are still reachable.
func LiveHeap() int64 {
	runtime.GC()
	runtime.GC() // The buffers in a sync.Pool survive one collection.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
