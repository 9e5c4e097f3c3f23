package txnclient

import (
	"math/bits"
	"sync"
)

// buffers has the memory of encoded batches. The pool at index i has capacities of 2^i bytes. Larger batches are not pooled.
var buffers [24]sync.Pool

func sizeClass(size int) int { return bits.Len(uint(size - 1)) }

// getBuffer returns an empty buffer with room for size bytes.
func getBuffer(size int) []byte {
	class := sizeClass(size)
	if class >= len(buffers) {
		return make([]byte, 0, size)
	}
	if pooled, ok := buffers[class].Get().(*[]byte); ok {
		return (*pooled)[:0]
	}
	return make([]byte, 0, 1<<class)
}

// putBuffer takes a result of getBuffer that nothing reads any more.
func putBuffer(buffer []byte) {
	if class := sizeClass(cap(buffer)); class < len(buffers) {
		buffers[class].Put(&buffer)
	}
}
