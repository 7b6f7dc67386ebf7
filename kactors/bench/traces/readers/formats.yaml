# The built-in formats, as mappings; docs/reference/trace_formats.md describes the keys. Only this
# file may use family, marks, pattern, converter and reads, which layouts.py describes. The first
# layout that fits a file counts.

# Source: github.com/alibaba/clusterdata, cluster-trace-v2018/schema.txt and trace_2018.md. Memory
# is a percentage of the largest machine's, for which 256 GiB is assumed.
title: Alibaba 2018, tasks
family: alibaba-2018
marks: [task_type, plan_cpu, plan_mem]
header: [task_name, instance_num, job_name, task_type, status, start_time, end_time, plan_cpu, plan_mem]
pattern: '[^,]+,[\d.]*,j_\w+,\w*,[A-Za-z]+(,[-\d.]*){4}'
identity: [task_name, job_name]
columns:
  name: job_name
  job: job_name
  replicas: instance_num,inst_num
  arrival: start_time:s
  finish: end_time:s
  cpu: plan_cpu:percent
  memory: plan_mem:2.56GiB
missing: {start_time: 0, end_time: 0, plan_cpu: -1, plan_mem: [-1, 101]}
require: [arrival, cpu, replicas]
skip: {status: Waiting}
---
title: Alibaba 2018, machines
family: alibaba-2018
rows: nodes
marks: [machine_id, time_stamp, cpu_num, mem_size]
header: [machine_id, time_stamp, failure_domain_1, failure_domain_2, cpu_num, mem_size, status]
pattern: 'm_\d+,[\d.]+,[^,]*,[^,]*,[\d.]+,[-\d.]*,[A-Za-z_]+'
columns:
  name: machine_id
  arrival: time_stamp:s
  cpu: cpu_num
  memory: mem_size:2.56GiB
missing: {mem_size: [-1, 101]}
require: [cpu, memory]
---
# Source: the same repository, the README files of cluster-trace-gpu-v2020, -v2023, -v2025 and
# cluster-trace-v2026-spot-gpu.
title: Alibaba 2020, tasks
family: alibaba-2020
marks: [inst_num, plan_cpu, plan_mem]
header: [job_name, task_name, inst_num, status, start_time, end_time, plan_cpu, plan_mem, plan_gpu, gpu_type]
pattern: '[0-9a-f]{24},[^,]*,[\d.]*,(Terminated|Failed|Running|Waiting)(,[^,]*){6}'
identity: [task_name, job_name]
columns:
  name: job_name
  job: job_name
  workers: inst_num
  arrival: start_time:s
  finish: end_time:s
  cpu: plan_cpu:percent
  memory: plan_mem:GiB
  gpu: plan_gpu:percent
require: [arrival, cpu, workers]
---
title: Alibaba 2020, machines
family: alibaba-2020
rows: nodes
marks: [cap_cpu, cap_mem]
header: [machine, gpu_type, cap_cpu, cap_mem, cap_gpu]
pattern: '[0-9a-f]{24},\w+(,[\d.]+){3}'
columns: {name: machine, gpu_model: gpu_type, cpu: cap_cpu, memory: "cap_mem:GiB", gpu: cap_gpu}
---
title: Alibaba 2023, pods
family: alibaba-2023
marks: [cpu_milli, num_gpu, gpu_milli]
# Two lists may give the same names to different pods.
identity: [name, cpu_milli, memory_mib, num_gpu, gpu_milli]
columns:
  name: name
  cpu: cpu_milli
  memory: memory_mib
  gpu: num_gpu
  gpu_share: gpu_milli
  gpu_model: gpu_spec
  priority: qos
  arrival: creation_time:s
  scheduled: scheduled_time:s
  end: deletion_time:s
require: [cpu]
---
title: Alibaba 2023, nodes
family: alibaba-2023
rows: nodes
marks: [sn, cpu_milli, memory_mib]
columns: {name: sn, cpu: cpu_milli, memory: memory_mib, gpu: gpu, gpu_model: model}
---
title: Alibaba 2025, instances
family: alibaba-2025
marks: [instance_sn, cpu_request]
identity: [instance_sn]
columns:
  name: instance_sn
  cpu: cpu_request
  gpu: gpu_request
  memory: memory_request:GiB
  arrival: creation_time:s
  scheduled: scheduled_time:s
  end: deletion_time:s
require: [cpu]
---
title: Alibaba 2026, jobs
family: alibaba-2026
marks: [worker_num, submit_time, job_type]
identity: [job_name]
columns:
  name: job_name
  gpu_model: gpu_model
  cpu: cpu_request
  gpu: gpu_request
  workers: worker_num
  arrival: submit_time:s
  duration: duration
  priority: job_type
  team: organization
priorities: {HP: 1, Spot: 0}
require: [arrival]
---
title: Alibaba 2026, nodes
family: alibaba-2026
rows: nodes
marks: [gpu_capacity_num, cpu_num]
columns: {name: node_name, gpu_model: gpu_model, gpu: gpu_capacity_num, cpu: cpu_num}
---
# Source: the README of github.com/InternLM/AcmeTrace. The column duration is not used, because in
# the example of Kalos it includes the wait, although the schema says otherwise.
title: Acme, jobs
family: acme
marks: [gpu_num, cpu_num, node_num, submit_time, start_time, end_time, type]
identity: [job_id]
columns:
  name: job_id
  arrival: submit_time
  scheduled: start_time
  finish: end_time,fail_time,stop_time
  workers: node_num
  cpu: cpu_num:per-job
  gpu: gpu_num:per-job
  memory: mem_per_pod_GB:GiB
  team: user
ignore: [shared_mem_per_pod]
require: [arrival, scheduled]
---
# Source: the README of github.com/S-Lab-System-Group/HeliosData.
title: Helios, jobs
family: helios
marks: [gpu_num, cpu_num, node_num, submit_time, duration]
identity: [job_id]
columns:
  name: job_id
  arrival: submit_time
  scheduled: start_time
  duration: duration
  workers: node_num
  cpu: cpu_num:per-job
  gpu: gpu_num:per-job
  team: vc
require: [arrival, duration]
---
# Source: github.com/SymbioticLab/Tiresias, simulator/60_job.csv. A job may span several nodes.
title: Tiresias, jobs
family: tiresias
marks: [job_id, num_gpu, submit_time, iterations, model_name, duration]
identity: [job_id, num_gpu, model_name, duration]
columns: {name: job_id, arrival: "submit_time:s", duration: duration, gpu: "num_gpu:per-job"}
require: [arrival]
---
# Source: the README of github.com/msr-fiddle/philly-traces. json_records.py makes rows of the JSON.
title: Philly, jobs
family: philly
identity: [jobid]
columns:
  name: jobid
  arrival: submitted_time
  scheduled: start_time
  duration: run_time:ns
  gpu: gpus
  gang: gang
  team: vc
require: [arrival]
---
title: Philly, machines
family: philly
rows: nodes
marks: [machine_id, number_of_gpus]
header: [machine_id, number_of_gpus, single_gpu_mem]
pattern: 'm\d+,\d+,\d+ ?GB'
columns: {name: machine_id, gpu: number_of_gpus}
ignore: [single_gpu_mem]
---
# Source: www.cs.huji.ac.il/labs/parallel/workload/swf.html, version 2.2.
title: Standard Workload Format
family: swf
header: [
  job_number, submit_time, wait_time, run_time, allocated_processors, average_cpu_time, used_memory,
  requested_processors, requested_time, requested_memory, status, user_id, group_id, executable,
  queue, partition, preceding_job, think_time,
]
marks: [job_number, run_time, allocated_processors, requested_processors]
pattern: '\d+(,-?[\d.]+){17}'
converter: swf
reads: [job_number, status]
# Every log counts its jobs from 1 and its seconds from 0, so the number alone does not suffice.
identity: [job_number, wait_time, run_time, allocated_processors, requested_processors, user_id]
columns:
  name: job_number
  wait: wait_time:s
  arrival: submit_time:s
  duration: run_time
  cpu: allocated_processors,requested_processors:per-job
  memory: requested_memory:KiB:per-cpu
  team: group_id
missing: {"*": -1, allocated_processors: 0, requested_processors: 0}
require: [arrival, duration, cpu]
---
# Source: the manual page of sacct in Slurm 25.11. The converter makes the last five columns.
title: Slurm's sacct
family: sacct
converter: sacct
reads: [
  jobid, jobidraw, submit, start, end, elapsed, elapsedraw, state, nodelist, alloctres, reqtres,
  alloccpus, ncpus, reqcpus, nnodes, allocnodes, reqnodes, reqmem, allocgres, reqgres,
]
identity: [jobid, cluster]
columns:
  name: jobid,jobidraw
  arrival: submit
  duration: elapsedraw,elapsed
  scheduled: start
  finish: end
  gang: heterogeneous_job
  workers: total_nodes
  cpu: total_cpus:per-job
  memory: total_memory:bytes:per-job
  gpu: total_gpus:per-job
  team: account,user
ignore: ["max*", "min*", "ave*", "tres*", "*cpu", "*cpuraw", "*cpufreq*", "cputime*", ntasks, priority]
missing: [Unknown]
require: [arrival]
---
# Source: github.com/google/cluster-data, the schema of the trace of 2011. Amounts are fractions of
# the largest machine, for which 64 cores and 256 GiB are assumed. The converters make one row of
# the events of each run of a task, and of each change of a machine.
title: Google 2011, task events
family: google-2011
header: [
  time, missing_info, job_id, task_index, machine_id, event_type, user, scheduling_class, priority,
  cpu_request, memory_request, disk_space_request, different_machines_restriction,
]
marks: [time, job_id, task_index, event_type, cpu_request, memory_request]
pattern: '\d+,[0-2]?,\d+,\d+,\d*,[0-8],[^,]*,\d?,\d+(,[\d.]*){3},[01]?'
converter: tasks-2011
reads: [time, job_id, task_index, event_type]
columns:
  name: task
  job: job
  wait: waited:us
  arrival: submitted:us
  scheduled: scheduled:us
  end: ended:us
  priority: priority
  cpu: cpu_request:64cores
  memory: memory_request:256GiB
  team: user
ignore: [different_machines_restriction]
require: [cpu, memory]
---
title: Google 2011, machine events
family: google-2011
rows: nodes
header: [time, machine_id, event_type, platform_id, cpus, memory]
marks: [time, machine_id, event_type, platform_id, cpus, memory]
pattern: '\d+,\d+,[0-2],([\w+/]+=*)?(,(0|1|0\.\d+)?){2}'
converter: machines-2011
reads: [event_type]
columns:
  name: machine_id
  arrival: time:us
  event: change
  cpu: cpus:64cores
  memory: memory:256GiB
  pods: pods
---
# Source: the same repository, clusterdata_trace_format_v3.proto.
title: Google 2019, instance events
family: google-2019
marks: [time, type, collection_id, instance_index, resource_request_cpus, resource_request_memory]
converter: tasks-2019
reads: [time, type, collection_id, instance_index, alloc_collection_id]
columns:
  name: task
  job: job
  wait: waited:us
  arrival: submitted:us
  scheduled: scheduled:us
  end: ended:us
  priority: priority
  cpu: resource_request_cpus:64cores
  memory: resource_request_memory:256GiB
require: [cpu, memory]
---
title: Google 2019, machine events
family: google-2019
rows: nodes
marks: [time, type, machine_id, capacity_cpus, capacity_memory]
converter: machines-2019
reads: [type]
columns:
  name: machine_id
  arrival: time:us
  event: change
  cpu: capacity_cpus:64cores
  memory: capacity_memory:256GiB
  pods: pods
