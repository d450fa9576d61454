output "gateway" {
  description = "Name of the load balancer, or null."
  value       = one(aws_lb.gateway[*].dns_name)
}

output "upload" {
  description = "Commands that upload what rubato init made, one for each machine and pool."
  value = join("\n", [for name, s in aws_secretsmanager_secret.machine : join(" ", [
    "tar -C rubato-cluster/${name}",
    # rubato init does not know the roles, and only schedulers get the key for secrets. Servers get the hub key, too.
    contains(try(local.machines[name].roles, []), "scheduler") ? "-cz . |" : (
      contains(try(local.machines[name].roles, []), "server") ? "--exclude=secrets.key -cz . |" :
      "--exclude=secrets.key --exclude=hub.key -cz . |"
    ),
    "aws secretsmanager put-secret-value --region ${data.aws_region.here.region} --secret-id ${s.name}",
    "--secret-binary fileb:///dev/stdin",
  ])])
}
