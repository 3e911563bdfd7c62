package node

import (
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

type kinds = []kv.FindingKind

// drill causes findings in a cluster of three nodes, and then does what a remedy says.
type drill struct {
	name  string
	kinds kinds
	// says has the words of the remedy that is followed. One of the findings must have them.
	says           string
	strike, remedy step
}

// unsaid marks a way out that status does not name, and that must work anyway.
const unsaid = ""

var (
	hangs    = faultfs.Fault{Ops: faultfs.Write | faultfs.Sync, Delay: time.Hour}
	disowned = faultfs.Fault{Ops: faultfs.Create, Errno: syscall.EACCES}
	noIngest = faultfs.Fault{Ops: faultfs.Create, Files: datadir.IngestDir, Errno: syscall.EACCES}
	noInodes = faultfs.Fault{Ops: faultfs.Create, Errno: syscall.ENOSPC}
	noFiles  = faultfs.Fault{Ops: faultfs.Create, Errno: syscall.EMFILE}
	rots     = faultfs.Fault{Ops: faultfs.Read, Files: datadir.DescriptionFile, To: 1, Flip: 1}
)

// hangingDrills need real time: a goroutine that waits for the mutex of one that hangs would keep
// virtual time from passing. Those that replace a node do so while it hangs.
var hangingDrills = []drill{
	{
		"hung disk mended",
		kinds{health.DiskHung},
		"Look at the kernel's log and at the volume",
		inject(hangs, 2), (*patient).mend,
	},
	{
		"hung disk replaced",
		kinds{health.DiskHung},
		"replace the node",
		inject(hangs, 2), (*patient).replaceThird,
	},
	{
		"two hung disks",
		kinds{verdict.ShardStalled},
		"Mend the nodes that hang",
		inject(hangs, 1, 2), (*patient).mend,
	},
	{
		"drain waits",
		kinds{verdict.NodeDraining},
		"is being drained",
		func(p *patient) { p.holdCopies(); p.begin(func() { p.drainThird(true) }) },
		(*patient).mend,
	},
	{
		"removal waits",
		kinds{verdict.NodeLeaving},
		"It stops by itself",
		func(p *patient) { p.holdCopies(); p.begin(func() { p.remove(3) }) }, (*patient).mend,
	},
	{
		"leaving and needed",
		kinds{health.NodeDown},
		"its shards may need its vote",
		steps((*patient).holdCopies, beginRemoval, await(verdict.NodeLeaving), stop(1, 2)),
		steps(start(2), awaitPut, start(1), (*patient).mend),
	},
	{
		"no answer",
		kinds{verdict.NodeUnreachable},
		"restart it",
		(*patient).muteThird, (*patient).restartThird,
	},
	{
		"stuck replaced",
		kinds{health.WorkerStuck},
		unsaid,
		(*patient).blockThird, (*patient).replaceThird,
	},
}

// diskDrills are about disks, quotas and damaged data.
var diskDrills = []drill{
	{
		"disowned mended",
		kinds{health.DiskUnwritable},
		"Give the directory back",
		inject(disowned, 2), (*patient).mend,
	},
	{
		"no folder for snapshots",
		kinds{health.DiskUnwritable},
		"Give the directory back",
		inject(noIngest, 2), (*patient).mend,
	},
	{
		"no inodes",
		kinds{health.DiskUnwritable},
		"free inodes",
		inject(noInodes, 2), (*patient).mend,
	},
	{
		"too many open files",
		kinds{health.DiskUnwritable},
		"raise its limit of open files",
		inject(noFiles, 2), (*patient).mend,
	},
	{
		"damage rebuilt",
		kinds{health.FileDamaged},
		"stop it, and run miruvor rebuild",
		inject(rots, 2), (*patient).rebuildThird,
	},
	{
		"damage outlasts a stop",
		kinds{health.FileDamaged, health.NodeDown},
		"run miruvor rebuild",
		steps(inject(rots, 2), (*patient).stopDamagedThird), (*patient).rebuildStopped,
	},
	{
		"damage on most nodes",
		kinds{health.FileDamaged},
		"take a backup now, and restore it",
		inject(rots, 1, 2), steps((*patient).backUp, (*patient).restoreAll),
	},
	{
		"disk error",
		kinds{health.NodeFailed},
		"Mend the disk, and start the node again",
		(*patient).failThird, (*patient).restartThird,
	},
	{
		"stopped by damage",
		kinds{health.NodeFailed},
		"Check its disk, and run miruvor rebuild",
		(*patient).failThirdForDamage, (*patient).rebuildStopped,
	},
	{
		"nearly full",
		kinds{verdict.DiskNearlyFull},
		"compact, or enlarge the disk.",
		leave(400*mib, 2), (*patient).mend,
	},
	{
		"nearly full of keys",
		kinds{verdict.DiskNearlyFull},
		"Delete keys and compact",
		fillWithKeys(400*mib, 2), (*patient).deleteAndCompact,
	},
	{
		"full of keys",
		kinds{health.DiskFull},
		"delete keys and compact",
		fillWithKeys(200*mib, 2), (*patient).deleteAndCompact,
	},
	{
		"two full of keys",
		kinds{health.DiskFull, verdict.NoSpace},
		"delete keys and compact",
		fillWithKeys(50*mib, 1, 2), (*patient).deleteAndCompact,
	},
	{
		"reserve spent",
		kinds{health.DiskFull},
		"or deletes. Free space or enlarge the disk. The node",
		leave(50*mib, 2), (*patient).mend,
	},
	{
		"full replaced",
		kinds{health.DiskFull},
		unsaid,
		leave(100*mib, 2), (*patient).replaceThird,
	},
	{
		"two full",
		kinds{health.DiskFull, verdict.NoSpace},
		"Free space",
		leave(100*mib, 1, 2), (*patient).mend,
	},
	{
		"room for one copy",
		kinds{verdict.NoRoomForCopy},
		"undo the drain once the old one is gone. The node then waits up to 5 minutes",
		(*patient).outdateLargeCopy, steps(drain, undrain, skipNoRoomPause),
	},
	{
		"behind",
		kinds{verdict.NodeBehind},
		"It catches up by itself",
		(*patient).leaveThirdBehind, (*patient).mend,
	},
	{
		"quota raised in time",
		kinds{verdict.QuotaNear},
		"compact, or raise the quota.",
		(*patient).nearQuota, (*patient).restartThird,
	},
	{
		"keys deleted in time",
		kinds{verdict.QuotaNear},
		"Delete keys and compact",
		(*patient).nearQuota, (*patient).deleteAndCompact,
	},
	{
		"over its quota replaced",
		kinds{verdict.NoSpace},
		unsaid,
		(*patient).exceedQuota, (*patient).replaceThird,
	},
	{
		"quota raised",
		kinds{verdict.NoSpace},
		"make room, then run miruvor alarm disarm",
		(*patient).exceedQuota, steps((*patient).restartThird, (*patient).disarm),
	},
	{
		"keys deleted",
		kinds{verdict.NoSpace},
		"make room, then run miruvor alarm disarm",
		(*patient).exceedQuota, steps((*patient).deleteAndCompact, awaitRoom, (*patient).disarm),
	},
	{
		"over its quota drained",
		kinds{verdict.NoSpace},
		"it has no copies any more, so run miruvor alarm disarm",
		steps((*patient).exceedQuota, await(verdict.NoSpace), join("n4"), drain), (*patient).disarm,
	},
	{
		"alarm without damage",
		kinds{verdict.Corrupt},
		"run miruvor compare, and if that finds nothing, miruvor alarm disarm",
		(*patient).accuseThird, (*patient).compareAndDisarm,
	},
	{
		"third replica decides",
		kinds{health.ReplicasDisagree, verdict.Corrupt},
		"Start the nodes that are down",
		(*patient).differWithoutThird, start(2),
	},
	{
		"replica chosen",
		kinds{health.ReplicasDisagree, verdict.Corrupt},
		"choose a replica",
		(*patient).differWithoutThird,
		steps(stop(1), recoverFrom(0), joinEmpty(1, 2), (*patient).compareAndDisarm),
	},
	{
		"old copy",
		kinds{health.NodeFailed},
		"Run miruvor rebuild",
		(*patient).revertThird, (*patient).rebuildStopped,
	},
	{
		"reverted and recovered",
		kinds{health.NodeFailed},
		"Run miruvor recover on all nodes",
		(*patient).revertAll, recoverFrom(0, 1, 2),
	},
	{
		"reverted and restored",
		kinds{health.NodeFailed},
		"or restore a backup",
		steps((*patient).backUp, (*patient).revertAll), (*patient).restoreAll,
	},
	{
		"history of the majority kept",
		kinds{health.NodeFailed},
		"Two histories",
		(*patient).divergeFromThird, (*patient).rebuildStopped,
	},
	{
		"history of one node kept",
		kinds{health.NodeFailed},
		"Two histories",
		(*patient).divergeFromThird,
		steps(stop(0, 1), (*patient).recoverThirdAlone, (*patient).joinThird),
	},
	{
		"neither history kept",
		kinds{health.NodeFailed},
		"Two histories",
		steps((*patient).backUp, (*patient).divergeFromThird), (*patient).restoreAll,
	},
	{
		"lost map restored",
		kinds{health.HistoriesMixed},
		"Recover or restore",
		steps((*patient).backUp, (*patient).spreadLostMap), (*patient).restoreAll,
	},
}

// downDrills are about nodes that do not run, and shards without a majority.
var downDrills = []drill{
	{"down started", kinds{health.NodeDown}, "Start it. If it runs", stop(2), start(2)},
	{
		"stuck and ended",
		kinds{health.WorkerStuck},
		"end the node with SIGQUIT, start it again",
		(*patient).blockThird, steps((*patient).abortThird, start(2)),
	},
	{
		"busy",
		kinds{verdict.NodeUnreachable},
		"ask again",
		(*patient).muteThird, (*patient).mend,
	},
	{
		"dials nobody",
		kinds{health.NodeCutOff},
		"Let it reach their peer ports",
		(*patient).confineThird, (*patient).mend,
	},
	{
		"disk lost",
		kinds{health.NodeDown},
		"start it with an empty data directory and --join",
		stop(2), joinEmpty(2),
	},
	{
		"down replaced",
		kinds{health.NodeDown, verdict.ShardAtRisk},
		unsaid,
		stop(2), (*patient).replaceThird,
	},
	{
		"soon lost and started",
		kinds{health.NodeDown},
		"Start it. If it is gone for good",
		loseThirdAfter(time.Hour), start(2),
	},
	{
		"soon lost and removed",
		kinds{health.NodeDown},
		"remove it with miruvor node remove",
		loseThirdAfter(time.Hour), remove(3),
	},
	{
		"lost and started",
		kinds{health.NodeDown},
		"or start it again",
		loseThirdAfter(10 * time.Second), start(2),
	},
	{
		"lost and removed",
		kinds{health.NodeDown},
		"Remove it with miruvor node remove, or start",
		loseThirdAfter(10 * time.Second), remove(3),
	},
	{
		"drained and removed",
		kinds{health.NodeDown},
		"Remove it with miruvor node remove, or start",
		steps(join("n4"), drain, stop(2)), remove(3),
	},
	{
		"drained amid a merge",
		kinds{health.NodeDown},
		"merge may need it. Start it with its data",
		(*patient).drainAmidMerge, steps(start(2), awaitCommands, undrain),
	},
	{
		"one of two started",
		kinds{health.NodeDown},
		"Start it with its data directory. If that",
		steps(remove(3), stop(1)), steps(start(1), awaitPut, join("n4")),
	},
	{
		"one of two lost",
		kinds{health.NodeDown},
		"go on with the other node: see miruvor recover",
		steps(remove(3), stop(1)), steps(recoverFrom(0), awaitPut, joinEmpty(1), join("n4")),
	},
	{
		"two down, one started",
		kinds{health.NodeDown},
		"without a majority, no copy can be",
		stop(1, 2), steps(start(1), awaitPut, (*patient).replaceThird),
	},
	{
		"two down and started",
		kinds{verdict.ShardDown, verdict.NodeWaiting},
		"Start the nodes that are down",
		stop(1, 2), start(1, 2),
	},
	{
		"two down and recovered",
		kinds{verdict.ShardDown},
		"see miruvor recover --help",
		stop(1, 2), steps(recoverFrom(0), joinEmpty(1, 2)),
	},
	{
		"two down and restored",
		kinds{verdict.ShardDown},
		"restore a backup",
		steps((*patient).backUp, stop(1, 2)), (*patient).restoreAll,
	},
	{
		"declared lost and removed",
		kinds{verdict.NodeLost},
		"Remove it with miruvor node remove",
		steps(stop(1, 2), declareLost(0, "n2", "n3")),
		steps(remove(2), remove(3), join("n4"), join("n5")),
	},
	{
		"declared lost and replaced",
		kinds{verdict.CopiesMissing},
		"replace the nodes that are down",
		steps(stop(1, 2), declareLost(0, "n2", "n3")),
		steps(join("n4"), remove(2), join("n5"), remove(3)),
	},
	{
		"declared lost and emptied",
		kinds{verdict.NodeLost},
		"start it with an empty one",
		steps(stop(1, 2), declareLost(0, "n2", "n3")), startEmpty(1, 2),
	},
	{
		"recovered in part",
		kinds{verdict.ShardDown},
		"recover --lost on the other nodes too",
		steps(refound(5, 5, DurabilityOS), stop(3, 4), declareLost(0, "n4", "n5")),
		steps(declareLost(1, "n4", "n5"), declareLost(2, "n4", "n5"), startEmpty(3, 4)),
	},
	{
		"recovered in part and restored",
		kinds{verdict.ShardDown},
		"is left, restore a backup",
		steps((*patient).backUp, refound(5, 5, DurabilityOS), stop(3, 4),
			declareLost(0, "n4", "n5")),
		(*patient).restoreAll,
	},
	{
		"two emptied and put back",
		kinds{verdict.ShardDown},
		"miruvor rebuild --undo",
		setAside(1, 2), putBack(1, 2),
	},
	{
		"two emptied and recovered",
		kinds{verdict.ShardDown},
		"without their data",
		setAside(1, 2), steps(stop(1, 2), recoverFrom(0), joinEmpty(1, 2)),
	},
	{
		"two emptied and restored",
		kinds{verdict.ShardDown},
		"--undo), restore a backup",
		steps((*patient).backUp, setAside(1, 2)), (*patient).restoreAll,
	},
	{
		"two emptied in memory",
		kinds{verdict.ShardDown},
		"stop all nodes, and only then start",
		steps(refound(3, 1, DurabilityMemory), stop(1, 2), start(1, 2)),
		steps(stop(0, 1, 2), start(0, 1, 2)),
	},
	{
		"joins without a majority",
		kinds{verdict.NodeJoining},
		"it waits for",
		steps(stop(1), setAside(2)), start(1),
	},
	{
		"stranger at its address",
		kinds{health.NodeDown},
		"start it with its own settings",
		(*patient).estrangeThird, (*patient).restartThird,
	},
	{
		"recovered at its address",
		kinds{health.NodeDown},
		"let them join it",
		steps(stop(2), (*patient).recoverThirdAlone), (*patient).joinThird,
	},
	{
		"recovered without the others",
		kinds{health.NodeDown},
		"let them join it",
		steps(stop(1, 2), (*patient).recoverThirdAlone), (*patient).joinThird,
	},
}

// memberDrills are about the number of nodes, and their zones.
var memberDrills = []drill{
	{"drain undone", kinds{verdict.CopiesMissing}, "miruvor node drain n3 --undo", drain, undrain},
	{"drained and added", kinds{verdict.CopiesMissing}, "Add one", drain, join("n4")},
	{"two nodes", kinds{verdict.TwoNodes}, "Add a third node", remove(3), join("n4")},
	{
		"added and started",
		kinds{verdict.NodeNotStarted},
		"a new data directory and --join",
		func(p *patient) { p.add((*Node).AddNode) }, start(3),
	},
	{
		"added and removed",
		kinds{verdict.NodeNotStarted},
		"miruvor node remove 4",
		func(p *patient) { p.add((*Node).AddNode) }, remove(4),
	},
	{
		"learner",
		kinds{verdict.NodeLearner},
		"miruvor node promote n4",
		func(p *patient) { p.start(p.add((*Node).AddLearner)) }, (*patient).promoteFourth,
	},
	{
		"no room in another zone",
		kinds{verdict.ZoneAtRisk},
		"if nodes there have room",
		steps(moveTo(2, "n1"), (*patient).holdCopiesForRoom), (*patient).mend,
	},
	{
		"zone drained and added",
		kinds{verdict.ZoneAtRisk},
		"Add a node in another zone",
		steps(join("n4"), moveTo(3, "n1"), drain), join("n5"),
	},
	{
		"zone's drain undone",
		kinds{verdict.ZoneAtRisk},
		"miruvor node drain NAME --undo",
		steps(join("n4"), moveTo(3, "n1"), drain), undrain,
	},
	{
		"two zones",
		kinds{verdict.ZonesUneven},
		"evenly over three zones",
		moveTo(2, "n1"), moveTo(2, "n3"),
	},
}
