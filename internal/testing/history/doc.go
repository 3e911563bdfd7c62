// Package history records what a cluster has answered to clients and watches, and
// judges it: whether there is one order of all calls in which every answer is right and
// which agrees with time, and whether every watch got all its events.
//
// It owns the records and the rules, and sends no requests itself; package drive does.
//
//	drive ──▶ History: Call …, Watch … ──▶ Judge
//	                                        │ Past: all changes by revision,
//	                                        │       as a witness got them
//	                                        │ each call gets its position there
//	                                        ▼
//	                                      Verdict: impossible answers
//
// A witness is a watch of everything from the first revision on. Revisions tell the
// position of each answer, so that the order need not be searched for: what remains to
// check is that every answer is right at its position, that the order agrees with time,
// and that each change has one cause.
//
//  1. A call without an answer may have happened at any time after it began, or
//     never. If a witness saw it, it happened.
//  2. A refused call has not happened.
//  3. The same history is judged the same way each time.
package history
