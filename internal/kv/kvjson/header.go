package kvjson

// Names of headers, in the canonical form that net/http keeps them in.
const (
	// Revision, on every response, is the revision at which it was served.
	Revision = "Miruvor-Revision"
	// CreateRevision, Version and Lease describe the key of an answer; its
	// mod revision is the ETag.
	CreateRevision = "Miruvor-Create-Revision"
	Version        = "Miruvor-Version"
	Lease          = "Miruvor-Lease"
	// PrevRevision is the mod revision of the value that a write with
	// ?prev returns in its body.
	PrevRevision = "Miruvor-Prev-Revision"
	// Watch, on a watch response, is the watch's name.
	Watch = "Miruvor-Watch"
	// Timeout is, on a request about nodes or shards, the time within which the client wants
	// an answer, such as 900ms.
	Timeout = "Miruvor-Timeout"
	// TenantHeader names the tenant in which root acts.
	TenantHeader = "Miruvor-Tenant"
	// ReadsOwner is sent by a client that verifies a backup, if it reads format 5. The previous
	// release sends "true", and reads no later format.
	ReadsOwner = "Miruvor-Reads-Owner"
	// Hold, with the value "true", sets kv.RangeRequest.Hold for a page of a list. It is for
	// miruvor backup, and needs the role root.
	Hold = "Miruvor-Hold"
	// AtRevision is the revision for the time in a request. It may lack the writes of the last
	// AtPrecision seconds before that time.
	AtRevision  = "Miruvor-At-Revision"
	AtPrecision = "Miruvor-At-Precision"
	// ETag is the mod revision of a key, in quotes.
	ETag = "Etag"
)

// Media types.
const (
	JSONType   = "application/json"
	NDJSONType = "application/x-ndjson"
	BytesType  = "application/octet-stream"
	TextType   = "text/plain; charset=utf-8"
	// ProtobufType, alone in Accept, asks for a page of a list as etcd's RangeResponse.
	ProtobufType = "application/x-protobuf"
)
