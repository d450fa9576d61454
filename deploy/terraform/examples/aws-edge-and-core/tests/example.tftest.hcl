mock_provider "aws" {
  source = "../../modules/aws-site/tests/mock"
}

mock_provider "aws" {
  alias  = "virginia"
  source = "../../modules/aws-site/tests/mock"
}

mock_provider "aws" {
  alias  = "frankfurt"
  source = "../../modules/aws-site/tests/mock"
}

run "example" {
  variables {
    package = { url = "https://example.com/rubato.rpm", sha256 = sha256("") }
    nodejs  = 26
  }

  assert {
    condition     = length(split("\n", output.upload)) == 17
    error_message = "Fourteen machines and three pools need certificates."
  }
  assert {
    condition     = length(module.oregon.inbound_rules.server) == 30 && length(module.los_angeles.inbound_rules.server) == 8
    error_message = "Only a place's own servers and schedulers need rules: ${jsonencode(module.oregon.inbound_rules)}"
  }
  assert {
    condition = alltrue(flatten([for line in split("\n", output.upload) : [
      for file in ["tokens.yaml", "scheduler.creds", "secrets.key", "hub.key"] :
      strcontains(line, "--exclude=${file}") == strcontains(line, "pool-")
    ]]))
    error_message = output.upload
  }
}
