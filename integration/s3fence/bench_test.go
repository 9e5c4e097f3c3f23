//go:build linux

package s3fence_test

import (
	"crypto/rand"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/s3fence"
)

// alternate runs two functions in turn, each first in every other round, and returns the medians of their times.
func alternate(b *testing.B, fenced, baseline func()) (time.Duration, time.Duration) {
	sides := [2]func(){fenced, baseline}
	var times [2][]time.Duration
	for round := 0; b.Loop(); round++ {
		for _, side := range [2]int{round % 2, 1 - round%2} {
			began := time.Now()
			sides[side]()
			times[side] = append(times[side], time.Since(began))
		}
	}
	slices.Sort(times[0])
	slices.Sort(times[1])
	middle := len(times[0]) / 2
	return times[0][middle], times[1][middle]
}

// The baseline replaces an object of the head's size with If-Match.
func BenchmarkCommit(b *testing.B) {
	for _, objects := range []int{10, 1000, s3fence.MaxObjects} {
		b.Run(fmt.Sprint(objects, " objects"), func(b *testing.B) {
			s := newSite(b)
			w := s.takeOver(1)
			o := s.upload(w, "text")
			s.write(w, fence.Accepted, func(c *s3fence.Change) error {
				for i := range objects {
					c.Put(fmt.Sprint("segment-", i), o)
				}
				return nil
			})
			padding := s.getKey("head")
			var etag *string
			requests := s.link.requests.Load()
			commit, bare := alternate(b, func() {
				s.write(w, fence.Accepted, func(c *s3fence.Change) error {
					c.Put("segment-0", o)
					c.SetState([]byte(rand.Text()))
					return nil
				})
			}, func() {
				out, err := s.plain.PutObject(b.Context(), &s3.PutObjectInput{Bucket: aws.String(bucket), Key: s.key("bare"), IfMatch: etag, Body: strings.NewReader(rand.Text() + padding)})
				testutil.Must(b, err)
				etag = out.ETag
			})
			b.ReportMetric(float64(s.link.requests.Load()-requests)/float64(b.N), "requests/commit")
			b.ReportMetric(float64(len(padding)), "head-bytes")
			b.ReportMetric(commit.Seconds()*1000, "ms/commit")
			b.ReportMetric(float64(commit)/float64(bare), "time/bare-put")
		})
	}
}

func randomData(size int64) io.Reader { return io.LimitReader(mathrand.NewChaCha8([32]byte{}), size) }

// The baseline is the SDK's transfer manager with its defaults. The fenced side includes the write that publishes the object.
func BenchmarkUpload(b *testing.B) {
	const size = 64 << 20
	s := newSite(b)
	w := s.takeOver(1)
	manager := transfermanager.New(s.plain)
	fenced, unfenced := alternate(b, func() {
		o, err := w.Upload(b.Context(), randomData(size))
		testutil.Must(b, err)
		s.write(w, fence.Accepted, put("large", o))
	}, func() {
		_, err := manager.UploadObject(b.Context(), &transfermanager.UploadObjectInput{Bucket: aws.String(bucket), Key: s.key(rand.Text()), Body: randomData(size)})
		testutil.Must(b, err)
	})
	b.ReportMetric(size/fenced.Seconds()/(1<<20), "MiB/s")
	b.ReportMetric(float64(unfenced)/float64(fenced), "rate/unfenced")
}

func BenchmarkUploadHeap(b *testing.B) {
	w := newSite(b).takeOver(1)
	peaks := map[int64]uint64{}
	for b.Loop() {
		for _, size := range []int64{64, 640} {
			peaks[size] = max(peaks[size], peakLiveHeap(func() {
				_, err := w.Upload(b.Context(), randomData(size<<20))
				testutil.Must(b, err)
			}))
		}
	}
	for size, peak := range peaks {
		b.ReportMetric(float64(peak)/(1<<20), fmt.Sprintf("heap-MiB/%dMiB", size))
	}
}

func peakLiveHeap(f func()) (peak uint64) {
	runtime.GC()
	done := make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		for {
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
			}
			runtime.GC()
			metrics.Read(sample)
			peak = max(peak, sample[0].Value.Uint64())
		}
	})
	f()
	close(done)
	sampler.Wait()
	return peak
}
