package slow

import (
	"context"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
)

// A plainProcess uses gocql without Tenure.
type plainProcess struct {
	*fixture
	path    path
	session *gocql.Session
}

// connectPlain returns a process whose session is closed when the fixture stops. The link may be nil.
func (f *fixture) connectPlain(link *slowlink.Link) (*plainProcess, error) {
	p := &plainProcess{fixture: f, path: path{link: link}}
	session, err := f.driverConfig(&p.path).CreateSession()
	if err != nil {
		return nil, err
	}
	p.session = session
	f.closeAtStop(func(context.Context) error {
		session.Close()
		return nil
	})
	return p, nil
}

// write stores a value at QUORUM.
func (p *plainProcess) write(ctx context.Context, name string, value int64) error {
	query := p.session.Query("UPDATE "+p.keyspace+".plain_value SET value = ? WHERE name = ?", value, name)
	return query.WithContext(ctx).Exec()
}

// claim sends one INSERT IF NOT EXISTS, and reports whether the row has the given value afterwards.
func (p *plainProcess) claim(ctx context.Context, name string, value int64) (bool, error) {
	query := p.session.Query("INSERT INTO "+p.keyspace+".plain_value (name, value) VALUES (?, ?) IF NOT EXISTS", name, value)
	existing := map[string]any{}
	applied, err := query.WithContext(ctx).MapScanCAS(existing)
	return applied || existing["value"] == value, err
}
