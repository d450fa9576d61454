output "gateway" {
  description = "Name of the load balancer, or null."
  value       = one(aws_lb.gateway[*].dns_name)
}

output "upload" {
  description = "Commands that upload what rubato init made, one for each machine and pool."
  value = join("\n", [for name, s in aws_secretsmanager_secret.machine : join(" ", compact([
    "tar -C rubato-cluster/${name}",
    # A machine may have lost a role since rubato init ran. Only schedulers get these; servers get the hub key, too.
    contains(try(local.machines[name].roles, []), "scheduler") ? "" :
    "--exclude=secrets.key --exclude=tokens.yaml --exclude=scheduler.creds",
    length(setsubtract(try(local.machines[name].roles, []), ["node"])) > 0 ? "" : "--exclude=hub.key",
    "-cz . |",
    "aws secretsmanager put-secret-value --region ${data.aws_region.here.region} --secret-id ${s.name}",
    "--secret-binary fileb:///dev/stdin",
  ]))])
}

output "inbound_rules" {
  description = "The inbound rules for the ports from settings, by role. AWS allows 60 in a group by default."
  value       = { for name, rule in local.inbound : rule.role => name... }
}
