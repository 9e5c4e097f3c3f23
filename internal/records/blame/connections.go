package blame

import "regexp"

// isConnectionFailure matches the conditions of a connection, a proxy or a server that have no common type. Clients return many of
// them bare, or keep only their text.
func isConnectionFailure(err error) bool {
	text := unquotedText(err)
	return connectionText.MatchString(text) && !refusedInputText.MatchString(text)
}

var connectionText = anyPrefix(
	// The network
	`(dial|read|write|proxyconnect|socks connect) (tcp|udp|unix)[46]?[ :]`,
	`lookup \S+( on \S+)?: (no such host|server misbehaving|no answer from DNS|Temporary failure|lame referral|cannot unmarshal DNS)`,
	`(connection (refused|reset by peer|timed out)|broken pipe|i/o timeout|no route to host|network is (unreachable|down)|use of closed network)`,
	// TLS. Of package x509 only the verification counts, whose errors lib/pq and VerifyConnection callbacks return bare.
	`tls: `,
	`x509: (certificate (has expired|signed by unknown|is (valid|not) |relies on|specifies an)|cannot validate certificate|.* certificate is (not|expired|revoked))`,
	`x509: (issuer (name|has)|too many intermediates|no valid chains|failed to load system roots|unhandled critical|cannot verify signature: insecure)`,
	// HTTP. An error in a response's body is no url.Error.
	`http: (server closed idle connection|server gave HTTP response|unexpected EOF reading trailer)`,
	`net/http: (HTTP/1\.x transport connection broken|request canceled|TLS handshake timeout|timeout awaiting response headers)`,
	`(unexpected )?EOF \(Client\.Timeout `, // The server has closed the connection as the client's timeout expired.
	`http2: (client conn|server sent GOAWAY|timeout awaiting response headers|Transport|unexpected ALPN|no cached connection)`,
	`(stream error: stream ID \d|connection error: ([A-Z_]+$|desc = )|invalid byte in chunk length|malformed chunked encoding)`,
	`(Get|Head|Post|Put|Patch|Delete) "": (unexpected EOF|malformed HTTP|Forbidden|`+outageStatusText+`)`, // A proxy's answer to CONNECT.
	`.*\b[45]\d\d \(?(`+outageStatusText+`)`,
	// The handshakes and protocols of clients
	`(unable to dial: |broker closed the connection immediately|the broker connection has died|broker is too old|broker replied that )`,
	`(invalid (large|negative) response size|correlation ID mismatch|unable to initialize a producer ID|unknown broker$)`,
	`(TLS requested but server does not|this user requires .*authentication|this authentication plugin is not|server refused TLS)`,
	`redis: (can't parse (map reply|"")|invalid reply)`,
	`(oauth2: (cannot fetch token|""|server response missing)|ssh: handshake failed|websocket: (bad handshake|close 10(01|06|12|13)))`,
	`(server selection error: |nats: (no servers|no responders|connection closed|timeout))`,
)

const outageStatusText = `Proxy Authentication Required|Too Many Requests|Bad Gateway|Service Unavailable|Gateway Time-?out`

// refusedInputText matches the errors about a malformed key pair or request, which can quote those of connectionText.
var refusedInputText = regexp.MustCompile(`tls: (failed to find|found |failed to parse private key)|rpc error: code = InvalidArgument `)
