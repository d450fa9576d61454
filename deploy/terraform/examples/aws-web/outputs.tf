output "init" {
  description = "Commands that make the certificates and tokens. Run them first."
  value = join("\n", concat(
    ["rubato init --host ${module.site.gateway} ${module.settings.init}"],
    [for more in module.settings.init_pools : "rubato init ${more}"],
  ))
}

output "upload" {
  description = "Commands that upload the certificates and tokens. Run them second."
  value = join("\n", [module.site.upload, join(" ", [
    "aws secretsmanager put-secret-value --region ${var.region} --secret-id ${aws_secretsmanager_secret.ca.name}",
    "--secret-string file://rubato-cluster/admin/ca.pem",
  ])])
}

output "address" {
  description = "Point the DNS record *.DOMAIN here."
  value       = aws_eip.proxy.public_ip
}

output "gateway" {
  description = "The API, for clients in the VPC."
  value       = "https://${module.site.gateway}:7070"
}
