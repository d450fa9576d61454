# What `make experiments` runs: each workload at its loads, under all policies, on the same calls.
# It takes less than an hour on two cores. Load is the work of warm calls with cached inputs, as a
# share of what the slots can do: cold starts and fetches come on top.
first_seed: 40001
seeds: 6
tuned_on: seeds below 40000
policies: [rubato, least-loaded, hermod, hiku, cidre, metronome, metronome=200ms, averages, oracle]
disasters: disasters
federation: federation
short: # for CI
  first_seed: 1
  seeds: 2
  policies: [rubato, least-loaded, fixed-delay=100ms, averages, oracle]
  experiments: [data-heavy, mixed, light, keys]
experiments:
  # Each workload also has a fixed delay that was among the best for it on seeds 1-3; those of light
  # and shared-cores were not tuned.
  - name: data-heavy
    title: large inputs
    question: Most of a call is moving its input. Does it pay to wait for the node that has it?
    scenario: data-heavy.yaml
    loads: [.3, .6, .9]
    policies: [fixed-delay=1s]
  - name: init-heavy
    title: expensive cold starts
    question: A cold start takes 1 to 6 s, and memory holds a part of the sandboxes. Does it pay to wait for a warm one?
    scenario: init-heavy.yaml
    loads: [.2, .3, .6] # beyond, memory is full under every policy
    policies: [fixed-delay=2s]
  - name: by-use
    title: cold starts with measured memory
    question: The same calls, while functions use half of the memory that they declare. What does it gain to know that?
    scenario: init-heavy.yaml
    uses: {held: .3, peak: .5}
    loads: [.2, .3, .6]
    policies: [fixed-delay=2s]
  - name: mixed
    title: a mix of functions
    question: Does one policy suit functions with small and large inputs, cheap and expensive cold starts?
    scenario: mixed.yaml
    loads: [.3, .6, .9]
    policies: [fixed-delay=10ms]
  - name: crowd
    title: bursts
    question: Hundreds of calls arrive at once in a quiet zone. How long do they take?
    scenario: crowd.yaml
    loads: [.15, .3]
    policies: [fixed-delay=2ms]
  - name: deadlines
    title: calls with deadlines
    question: Does waiting make calls miss their deadlines?
    scenario: deadlines.yaml
    loads: [.6]
    policies: [fixed-delay=10ms]
  - name: azure-like
    title: public traces on new zones
    question: How does it do with functions drawn from public traces, while it knows little of them?
    scenario: azure-like.yaml
    loads: [.2, .4, .6]
    policies: [fixed-delay=100ms]
  - name: azure-settled
    title: public traces after five minutes
    question: How does it do with the same functions once it knows them?
    scenario: azure-like.yaml
    loads: [.4]
    duration: 600s
    warmup: 300s
    policies: [fixed-delay=400ms]
  - name: light
    title: short calls
    question: All nodes are equal and calls take milliseconds, so nothing can be gained by waiting. What does the policy cost?
    scenario: light.yaml
    loads: [.5, .9]
    policies: [fixed-delay=1ms]
  - name: shared-cores
    title: slots that share cores
    question: Six slots share two cores, so a call that waits for a busy node slows down on it. Does waiting do harm?
    scenario: shared-cores.yaml
    loads: [.25]
    policies: [fixed-delay=25ms]
  - name: keys
    title: state per key
    question: Loading a customer's state takes 40 times as long as a call. Does it pay to know which sandbox has it?
    scenario: keys.yaml
    loads: [.0025, .015, .06] # 2, 12 and 48 calls a second; loads of state come on top
    policies: [ch-bl, fixed-delay=400ms, fixed-delay=2s, fixed-delay-matched=100ms]
  - name: routes
    title: fast and slow routes
    question: One function has routes of 3 ms and 600 ms. Do fast calls wait behind slow ones, also in overload?
    scenario: routes.yaml
    loads: [.8, 2]
    policies: [fixed-delay=10ms]
  - name: arguments
    title: a number sets the run time
    question: Half of the nodes are three times slower. Does it pay to predict each call from its payload?
    scenario: arguments.yaml
    loads: [.6, .9]
    policies: [fixed-delay=400ms]
  - name: slow-edge
    title: a slow edge zone
    question: All calls arrive at a slow edge zone, whose own load is five times that of both zones. Which calls should go to the core?
    scenario: slow-edge.yaml
    loads: [.06, .12]
    policies: [fixed-delay=400ms, fixed-delay=2s]
