module github.com/tenure-go/tenure/cassandra/gocqlv2

go 1.26.0

replace github.com/tenure-go/tenure => ../..

require (
	github.com/apache/cassandra-gocql-driver/v2 v2.0.0
	github.com/gocql/gocql v1.7.0
	github.com/tenure-go/tenure v0.0.0-20270110122739-a86ec1b806b7
)

require (
	github.com/golang/snappy v0.0.4 // indirect
	github.com/hailocab/go-hostpool v0.0.0-20160125115350-e80d13ce29ed // indirect
	github.com/rogpeppe/go-internal v1.16.0 // indirect
	github.com/scylladb/go-reflectx v1.0.1 // indirect
	github.com/scylladb/gocqlx/v2 v2.8.0 // indirect
	golang.org/x/sys v0.44.0 // indirect
	golang.org/x/text v0.3.3 // indirect
	gopkg.in/inf.v0 v0.9.1 // indirect
)
