#include "node/options.h"

enum { MIB = 1024 * 1024 };

#define DEFAULT(field, value) (options->field = options->field ? options->field : (value))

void node_options_fill(struct hm_options *options) {
    DEFAULT(epmd_port, 4369);
    DEFAULT(net_ticktime_ms, 60000);
    DEFAULT(net_tickintensity, 4);
    DEFAULT(setup_ms, 7000);
    DEFAULT(max_half_open, 128);
    DEFAULT(max_frame, 128 * MIB);
    DEFAULT(max_message, 512 * MIB);
    DEFAULT(max_fragments, 4096);
    DEFAULT(max_depth, 1024);
    DEFAULT(max_mailbox, 1000000);
    DEFAULT(max_names, 10000000);
    DEFAULT(max_processes, 1000000);
    DEFAULT(max_global_names, 1000000);
    DEFAULT(max_global_locks, 100000);
    DEFAULT(max_pg_groups, 1000000);
    DEFAULT(max_pg_members, 10000000);
    DEFAULT(max_pg_monitors, 65536);
    DEFAULT(max_traces, 32);
    DEFAULT(max_trace_events, 10000);
    DEFAULT(max_trace_rate, 1000);
    DEFAULT(trace_memory, 16 * MIB);
    DEFAULT(eval_memory, 32 * MIB);
    DEFAULT(eval_total_memory, 256 * MIB);
    DEFAULT(eval_depth, 200000);
    DEFAULT(eval_steps, 200000000);
    DEFAULT(output_high, 8 * MIB);
    DEFAULT(output_low, MIB);
}
