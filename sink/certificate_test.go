package sink_test

import (
	"crypto/tls"
	"crypto/x509"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
)

func TestBadCertificateInApplyIsNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		errs := []error{&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}, x509.UnknownAuthorityError{}, nil}
		var calls atomic.Int32
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
		w.pay(3)
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errs[calls.Add(1)-1] }), w.neverReject)
		w.settled()
	})
}
