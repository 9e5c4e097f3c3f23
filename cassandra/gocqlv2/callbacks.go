package gocqlv2

import (
	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"
)

// adaptCallbacks wraps the settings that decide something for the session.
func adaptCallbacks(from *v2.ClusterConfig, to *gocql.ClusterConfig) {
	if from.Compressor != nil {
		to.Compressor = compressor{from.Compressor}
	}
	if from.HostFilter != nil {
		to.HostFilter = hostFilter{from.HostFilter}
	}
	if from.ConvictionPolicy != nil {
		to.ConvictionPolicy = convictionPolicy{from.ConvictionPolicy}
	}
	to.RetryPolicy = &gocql.SimpleRetryPolicy{} // In ScyllaDB's fork, nil means three retries.
	if from.RetryPolicy != nil {
		to.RetryPolicy = retryPolicy{from.RetryPolicy}
	}
}

// compressor uses the methods that driver v2 uses for protocol version 4.
type compressor struct{ v2.Compressor }

func (c compressor) Encode(data []byte) ([]byte, error) {
	return c.AppendCompressedWithLength(nil, data)
}

func (c compressor) Decode(data []byte) ([]byte, error) {
	return c.AppendDecompressedWithLength(nil, data)
}

type hostFilter struct{ filter v2.HostFilter }

func (f hostFilter) Accept(host *gocql.HostInfo) bool {
	converted, err := convertHost(host)
	return err == nil && f.filter.Accept(converted)
}

type convictionPolicy struct{ policy v2.ConvictionPolicy }

func (p convictionPolicy) AddFailure(failure error, host *gocql.HostInfo) bool {
	converted, err := convertHost(host)
	return err != nil || p.policy.AddFailure(forPolicy(failure), converted)
}

func (p convictionPolicy) Reset(host *gocql.HostInfo) {
	if converted, err := convertHost(host); err == nil {
		p.policy.Reset(converted)
	}
}

type retryPolicy struct{ policy v2.RetryPolicy }

// Attempt retries only an idempotent query, as driver v2 does. gocql would retry any.
func (p retryPolicy) Attempt(q gocql.RetryableQuery) bool {
	query, ok := q.(gocql.ExecutableQuery)
	return ok && query.IsIdempotent() && p.policy.Attempt(retryableQuery{q})
}

func (p retryPolicy) GetRetryType(err error) gocql.RetryType {
	return gocql.RetryType(p.policy.GetRetryType(forPolicy(err)))
}

type retryableQuery struct{ gocql.RetryableQuery }

func (q retryableQuery) GetConsistency() v2.Consistency {
	return v2.Consistency(q.RetryableQuery.GetConsistency())
}

func (q retryableQuery) SetConsistency(level v2.Consistency) {
	q.RetryableQuery.SetConsistency(gocql.Consistency(level))
}

// forPolicy is [Error] without the wrapper where that is possible, because policies use type switches and ==.
func forPolicy(err error) error {
	err = withoutForkWrapper(err)
	switch response := err.(type) {
	case gocql.RequestError:
		return convertRequestError(response)
	case forkResponse:
		return convertRequestError(adaptedResponse{response})
	}
	for _, pair := range sentinels {
		if err == pair.gocql {
			return pair.v2
		}
	}
	return Error(err)
}
