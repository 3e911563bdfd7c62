// The parts of GET /v1/cluster and GET /v1/samples that the page uses. openapi.json explains them.

/**
 * @typedef {object} Cluster
 * @property {string} cluster_id
 * @property {number} revision
 * @property {boolean} serves
 * @property {number} failures_survived
 * @property {string[]} troubles
 * @property {string[]} advice
 * @property {string[]} [warnings]
 * @property {Member[]} nodes
 * @property {Shard[]} shards
 * @property {number} [tenants]
 * @property {Backups} [backups]
 * @property {Follow} [follow]
 * @property {Standby[]} [standbys]
 */

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {string} name
 * @property {string} client
 * @property {string} condition
 * @property {number} leads
 * @property {number} behind
 * @property {string} [version]
 * @property {string} [zone]
 * @property {boolean} [drained]
 * @property {boolean} [learner]
 * @property {string} [down_since]
 * @property {boolean} [down_earlier]
 * @property {Certificate[]} [certificates]
 * @property {Storage} [storage]
 */

/**
 * @typedef {object} Storage
 * @property {number} bytes
 * @property {number} quota_bytes
 * @property {number} [free_bytes]
 * @property {number} [reserve_bytes]
 */

/**
 * @typedef {object} Certificate
 * @property {string} port
 * @property {string} kind
 * @property {string} name
 * @property {string} expires
 * @property {boolean} [due]
 * @property {boolean} [expired]
 */

/**
 * @typedef {object} Shard
 * @property {number} id
 * @property {number} leader
 * @property {number} [bytes]
 * @property {string} [tenant]
 * @property {boolean} [no_space]
 * @property {Replica[]} replicas
 * @property {{ reads_per_second: number, writes_per_second: number }} [traffic]
 */

/**
 * @typedef {object} Replica
 * @property {number} node
 * @property {string} node_name
 * @property {number} lag
 * @property {boolean} learner
 * @property {boolean} [silent]
 */

/**
 * @typedef {object} Backups
 * @property {number} every_seconds
 * @property {string} [time]
 * @property {number} [bytes]
 * @property {boolean} [late]
 * @property {boolean} [encrypted]
 * @property {string} [problem]
 */

/**
 * @typedef {object} Standby
 * @property {string} cluster_id
 * @property {string} address
 * @property {string} state
 * @property {number} lag_seconds
 * @property {boolean} promotable
 * @property {number} age_seconds
 * @property {boolean} [silent]
 */

/**
 * @typedef {object} Follow
 * @property {string} state
 * @property {string[]} [source]
 * @property {number} [revision]
 * @property {number} [source_revision]
 * @property {string[]} [strays]
 * @property {number} [lag_seconds]
 * @property {number} [copied_bytes]
 * @property {number} [total_bytes]
 * @property {string} [started_over]
 * @property {string[]} [kept]
 * @property {{promotable: boolean, obstacles?: string[], forceable: boolean,
 *   loss?: {seconds: number, revisions: number}}} [verdict]
 * @property {string} [source_fence]
 * @property {number} [source_renewals]
 * @property {string} [problem]
 */

/**
 * @typedef {`${'reads' | 'writes' | 'errors'}_per_second` | `${'read' | 'write'}_p99_ms` |
 *   `${'memory' | 'stored' | 'free'}_bytes` | 'cpu_cores' | 'watches'} Measure
 */

/**
 * @typedef {{ time: number, shards?: Record<number, number> } & { [M in Measure]?: number }} Sample
 */

/**
 * @typedef {object} Samples
 * @property {number} time
 * @property {number} interval_seconds
 * @property {{ id: number, name: string, samples: Sample[] }[]} nodes
 */

export {}
